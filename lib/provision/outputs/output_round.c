/* One pass over all hosts, which collects or restores their output files. */
#include "lib/provision/outputs/output_round.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/outputs/output_host.h"
#include "lib/provision/outputs/output_limit.h"
#include "lib/rundir/layout.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum {
	JITTER_BYTES = 1024, /* difference in size between complete versions of a checkpoint */
	SMALL_BYTES = 1 << 20,
};

struct pass {
	const struct output_round *round, *before;
	enum output_moment moment;
	char *home; /* the directory of the copies */
	struct output_files copies;
	char *aside;
	int (*action)(const struct pass *pass, struct output_host *host);
};

/* True if the host lists the user's whole directory, with files that are not the program's. */
static bool is_mixed(const struct pass *pass, const struct output_host *host)
{
	return pass->round->limit && host->session && !host->session->ssh;
}

/* The user's whole directory is not scanned periodically: its files cannot be lost with a host. */
static bool takes_part(const struct pass *pass, const struct output_host *host)
{
	return host->session && !host->failed &&
	       !(host->session->is_dropped && host->session->ssh) &&
	       (pass->moment != OUTPUT_RUNNING || !is_mixed(pass, host));
}

static int act(void *arg, size_t i, struct error *err)
{
	const struct pass *pass = arg;
	struct output_host *host = &pass->round->hosts[i];

	(void)err;
	if (takes_part(pass, host))
		host->failed = pass->action(pass, host) != 0;
	return 0;
}

static void for_all(struct pass *pass, int (*action)(const struct pass *, struct output_host *))
{
	pass->action = action;
	fanout_all(pass->round->count, pass->round->width, act, pass, NULL, IGNORE_ERROR);
}

/* The program has ended, so an open file is another's, such as a log of this terminal. A model that
 * has changed since then may be another run's. */
static bool is_programs(const struct output_local *local, const struct output_host *host,
			const struct output_file *file)
{
	const struct output_file *known = output_files_find(&host->known, file->name);
	bool meanwhile =
		file->modified_ns >= local->since_ns && file->modified_ns <= local->until_ns;

	if (known)
		return meanwhile || output_file_same(file, known) || !output_is_model(file->name);
	return meanwhile && !(file->flags & OUTPUT_OPEN) &&
	       !local->is_users(local->arg, file->name);
}

static void omit_users(const struct pass *pass, struct output_host *host)
{
	struct output_files kept = { 0 };

	for (size_t i = 0; i < host->listed.count; i++)
		if (is_programs(&pass->round->local, host, &host->listed.entries[i]))
			output_files_add(&kept, &host->listed.entries[i]);
	output_files_release(&host->listed);
	host->listed = kept;
}

static int list_host(const struct pass *pass, struct output_host *host)
{
	host->program_runs = pass->moment == OUTPUT_RUNNING;
	host->since_ns = is_mixed(pass, host) ? pass->round->local.since_ns : 0;
	if (host->session->ssh && output_host_start(host, &host->error) < 0)
		return -1;
	return output_host_list(host, pass->round->patterns,
				host->session->ssh ? ".dstrain-old" : pass->aside, &pass->copies,
				&host->error);
}

static void pass_begin(struct pass *pass)
{
	const struct output_round *round = pass->round;
	struct error err;
	int status;

	pass->home = path_join(round->run_dir, RUNDIR_OUTPUTS);
	pass->aside = xasprintf(".dstrain-old/%.3f", clock_wall());
	status = output_files_list(&pass->copies, pass->home, round->patterns, &err);
	for (size_t i = 0; i < round->count; i++) {
		struct output_host *host = &round->hosts[i];

		host->failed = status < 0;
		if (host->failed)
			host->error = err;
		else if (takes_part(pass, host) &&
			 !host->session->ssh) /* it would die with a fanout thread */
			host->failed = output_host_start(host, &host->error) < 0;
	}
	for_all(pass, list_host);
}

static void pass_end(struct pass *pass)
{
	for (size_t i = 0; i < pass->round->count; i++)
		output_host_end_round(&pass->round->hosts[i]);
	output_files_release(&pass->copies);
	free(pass->aside);
	free(pass->home);
}

static bool has_changed(const struct output_host *host, const struct output_file *file)
{
	const struct output_file *known = file ? output_files_find(&host->known, file->name) : NULL;

	return file && !(file->flags & (OUTPUT_LINK | OUTPUT_RECEIVED)) &&
	       (!output_file_same(file, known) || known->flags & OUTPUT_LEFT);
}

/* Returns the latest version that the program has written on a host; NULL: none. */
static const struct output_file *written_on(const struct output_host *host, const char *name)
{
	const struct output_file *listed = output_files_find(&host->listed, name);
	const struct output_file *known = output_files_find(&host->known, name);

	if (has_changed(host, listed))
		return listed;
	return known && known->flags & OUTPUT_WRITTEN ? known : NULL;
}

/* Returns the version that counts: the first host's, or the newest if the hosts have passed the
 * file on to each other. */
static const struct output_file *winner_of(const struct output_round *round, const char *name)
{
	const struct output_file *first = NULL, *newest = NULL;
	bool passed_on = false;

	for (size_t i = 0; i < round->count; i++) {
		const struct output_file *file = written_on(&round->hosts[i], name);

		if (!file)
			continue;
		passed_on |= (file->flags & OUTPUT_SHARED) != 0;
		first = first ? first : file;
		newest = newest && newest->modified_ns >= file->modified_ns ? newest : file;
	}
	return passed_on ? newest : first;
}

/* A file of an unknown format that was cut short is smaller than its previous version. */
static bool is_doubtful(const struct pass *pass, const struct output_file *file)
{
	const struct output_file *copy = output_files_find(&pass->copies, file->name);

	if (pass->moment == OUTPUT_FINISHED || file->flags & OUTPUT_COMPLETE)
		return false;
	if (file->flags & OUTPUT_TRUNCATED)
		return true;
	return copy && file->size + numbers_min(copy->size / 2, JITTER_BYTES) < copy->size &&
	       (pass->moment != OUTPUT_RUNNING || file->flags & OUTPUT_RECENT);
}

/* A new subdirectory of an output, such as out/checkpoint-500, is of no use without one file. */
static void doubt_directory(const struct pass *pass, struct output_host *host, const char *name)
{
	const char *slash = strrchr(name, '/');
	size_t length = slash ? (size_t)(slash - name) : 0;
	SCOPED_FREE char *directory = xstrndup(name, length);
	SCOPED_FREE char *copy = path_join(pass->home, directory);
	char *above = strrchr(directory, '/');
	bool is_new = false;

	if (above) {
		*above = '\0';
		is_new = output_matches_any(pass->round->patterns, directory) && !file_exists(copy);
	} else if (pass->round->limit && length) {
		is_new = isdigit((unsigned char)name[length - 1]) && !file_exists(copy);
	}
	for (size_t i = 0; is_new && i < host->listed.count; i++)
		if (strncmp(host->listed.entries[i].name, name, length + 1) == 0)
			host->listed.entries[i].flags |= OUTPUT_DOUBTFUL;
}

/* True if the host's new files may be those of another run or of the user. */
static bool is_shared(const struct pass *pass, const struct output_host *host)
{
	return pass->moment == OUTPUT_ABANDONED && host->session && !host->session->ssh;
}

/* Returns what to do with another version than the winner's. It is saved at the end, unless it is
 * large and may be a duplicate. */
static uint32_t overrule(const struct pass *pass, const struct output_host *host,
			 const struct output_file *file, const struct output_file *winner)
{
	if (!pass->round->limit || !host->session->ssh || output_file_same(file, winner) ||
	    file->size == 0)
		return OUTPUT_OVERRULED;
	if (file->size == winner->size && file->size >= SMALL_BYTES)
		return OUTPUT_OVERRULED | OUTPUT_TWIN;
	return OUTPUT_OVERRULED |
	       (pass->moment == OUTPUT_RUNNING ? OUTPUT_DEFERRED : OUTPUT_WANTED);
}

/* True if this version won an earlier round, and another host's has replaced it since. */
static bool is_overtaken(const struct pass *pass, const struct output_host *host,
			 const struct output_file *file)
{
	const struct output_file *own = written_on(host, file->name);

	return pass->round->limit && output_file_same(own, file) &&
	       !(own->flags & OUTPUT_OVERRULED) && winner_of(pass->round, file->name) != own;
}

static void choose_files(const struct pass *pass, struct output_host *host)
{
	for (size_t i = 0; i < host->listed.count; i++) {
		struct output_file *file = &host->listed.entries[i];
		const struct output_file *winner;

		if (!has_changed(host, file) && !is_overtaken(pass, host, file))
			continue;
		if (is_shared(pass, host) && !is_mixed(pass, host) &&
		    output_files_find(&pass->copies, file->name)) {
			file->flags |= OUTPUT_DEFERRED;
			continue;
		}
		file->flags |= OUTPUT_WRITTEN;
		winner = winner_of(pass->round, file->name);
		if (winner != file) {
			file->flags |= overrule(pass, host, file, winner);
		} else if (is_doubtful(pass, file)) {
			file->flags |= OUTPUT_DOUBTFUL;
			doubt_directory(pass, host, file->name);
		}
	}
	for (size_t i = 0; i < host->listed.count; i++) {
		struct output_file *file = &host->listed.entries[i];
		uint32_t open = pass->round->limit && output_is_log(file->name) ? 0 : OUTPUT_OPEN;
		bool waits =
			pass->moment == OUTPUT_RUNNING && file->flags & (open | OUTPUT_DOUBTFUL);

		if ((file->flags & (OUTPUT_WRITTEN | OUTPUT_OVERRULED)) == OUTPUT_WRITTEN &&
		    !output_file_same(file, output_files_find(&pass->copies, file->name)))
			file->flags |= waits ? OUTPUT_DEFERRED : OUTPUT_WANTED;
	}
}

/* Returns the number of listed files that have all of `flags`, and the first in *first. */
static size_t count_flagged(const struct output_host *host, uint32_t flags, const char **first)
{
	size_t count = 0;

	for (size_t i = 0; i < host->listed.count; i++)
		if ((host->listed.entries[i].flags & flags) == flags && count++ == 0)
			*first = host->listed.entries[i].name;
	return count;
}

/* Old checkpoints are removed from the copy only once something new has arrived intact. */
static bool mirrors_removals(const struct pass *pass, const struct output_host *host)
{
	const char *name;

	if (pass->moment == OUTPUT_FINISHED)
		return true;
	if (is_shared(pass, host))
		return false;
	for (size_t i = 0; i < host->listed.count; i++) {
		const struct output_file *file = &host->listed.entries[i];

		if ((file->flags & (OUTPUT_DEFERRED | OUTPUT_OPEN)) == OUTPUT_DEFERRED &&
		    file->size >= SMALL_BYTES)
			return false; /* it changed while it was being copied */
	}
	return count_flagged(host, OUTPUT_WANTED, &name) &&
	       !count_flagged(host, OUTPUT_DOUBTFUL, &name);
}

/* Updates what is known of a host, and removes the copies of files that it has removed, or that
 * have made room for newer ones. */
static void remember(const struct pass *pass, struct output_host *host, bool removes)
{
	struct output_files known = { 0 };

	for (size_t i = 0; i < host->listed.count; i++) {
		struct output_file file = host->listed.entries[i];
		const struct output_file *was = output_files_find(&host->known, file.name);

		if (file.flags & OUTPUT_LEFT && removes &&
		    output_file_same(&file, output_files_find(&pass->copies, file.name)))
			output_remove(pass->home, file.name);
		if (output_file_same(&file, was) && !(file.flags & OUTPUT_WRITTEN))
			file.flags = (was->flags & ~(uint32_t)OUTPUT_LEFT) |
				     (file.flags & (OUTPUT_LEFT | OUTPUT_DEFERRED));
		if (!(file.flags & OUTPUT_DEFERRED))
			output_files_add(&known, &file);
		else if (was)
			output_files_add(&known, was);
	}
	for (size_t i = 0; i < host->known.count; i++) {
		const struct output_file *was = &host->known.entries[i];

		if (output_files_find(&host->listed, was->name) || was->flags & OUTPUT_OVERRULED ||
		    !output_file_same(was, output_files_find(&pass->copies, was->name)))
			continue;
		if (removes)
			output_remove(pass->home, was->name);
		else
			output_files_add(&known, was);
	}
	output_files_sort(&known);
	output_files_release(&host->known);
	host->known = known;
}

/* A file that changes during a periodic copy is left for the next one. On this machine, it stays
 * where the user expects it. */
static int fetch_host(const struct pass *pass, struct output_host *host)
{
	int status = output_host_fetch(host, pass->round->run_dir, &host->error);

	if (status < 0)
		output_files_release(&host->listed);
	return status > 0 && (pass->moment == OUTPUT_RUNNING || is_mixed(pass, host)) ? 0 : status;
}

static void log_omissions(const struct pass *pass, const struct output_host *host)
{
	const char *name = NULL;
	size_t count = count_flagged(host, OUTPUT_WANTED | OUTPUT_DOUBTFUL, &name);

	if (count)
		log_warn("%s: %zu output file%s, such as '%s', may be half-written; saved in "
			 "'%s/" RUNDIR_PARTIAL "', without replacing earlier copies",
			 host->name, count, count == 1 ? "" : "s", name, pass->round->run_dir);
	count = count_flagged(host, OUTPUT_WANTED | OUTPUT_OVERRULED, &name);
	if (count)
		log_info("%s: another host also wrote %zu file%s, such as '%s'; this host's "
			 "versions "
			 "are in '%s/" RUNDIR_OVERRULED "/%s'",
			 host->name, count, count == 1 ? "" : "s", name, pass->round->run_dir,
			 host->name);
	if (pass->round->limit)
		return;
	count = is_shared(pass, host) ? count_flagged(host, OUTPUT_WANTED, &name) : 0;
	if (count)
		log_warn("assuming that this run wrote %zu file%s in '%s' that it had not copied, "
			 "such as '%s'",
			 count, count == 1 ? "" : "s", host->root, name);
	count = pass->moment == OUTPUT_RUNNING ? 0 : count_flagged(host, OUTPUT_LINK, &name);
	if (count)
		log_warn("%s: not copying %zu symbolic link%s among the outputs, such as '%s'",
			 host->name, count, count == 1 ? "" : "s", name);
}

void output_round_collect(const struct output_round *round, enum output_moment moment)
{
	struct pass pass = { .round = round, .moment = moment };

	pass_begin(&pass);
	for (size_t i = 0; i < round->count; i++)
		if (!takes_part(&pass, &round->hosts[i]))
			output_files_release(&round->hosts[i].listed);
		else if (is_mixed(&pass, &round->hosts[i]))
			omit_users(&pass, &round->hosts[i]);
	for (size_t i = 0; i < round->count; i++)
		choose_files(&pass, &round->hosts[i]);
	if (round->limit)
		output_limit_apply(round, &pass.copies);
	for_all(&pass, fetch_host);
	output_files_release(&pass.copies);
	output_files_list(&pass.copies, pass.home, round->patterns, IGNORE_ERROR);
	for (size_t i = 0; i < round->count; i++) {
		struct output_host *host = &round->hosts[i];
		const char *name;

		if (takes_part(&pass, host) || count_flagged(host, OUTPUT_WANTED, &name))
			remember(&pass, host, !host->failed && mirrors_removals(&pass, host));
		log_omissions(&pass, host);
	}
	pass_end(&pass);
}

/* Returns the files that a host had in the previous start; NULL if it took no part. */
static const struct output_files *known_before(const struct pass *pass,
					       const struct output_host *host)
{
	for (size_t i = 0; i < pass->before->count; i++)
		if (strcmp(pass->before->hosts[i].name, host->name) == 0)
			return &pass->before->hosts[i].known;
	return NULL;
}

/* Chooses the files to move out of the way: other versions than the run's, and files that the run
 * does not have. In the user's own directory, the latter stay unless they have changed since the
 * previous start, and always stay without patterns. So do files that are in use or beyond the
 * limit. Those that stay become `known`, unless they are the user's. */
static void choose_aside(const struct pass *pass, struct output_host *host,
			 struct output_files *aside)
{
	const struct output_files *before = known_before(pass, host);

	for (size_t i = 0; i < host->listed.count; i++) {
		struct output_file *file = &host->listed.entries[i];
		const struct output_file *copy = output_files_find(&pass->copies, file->name);
		const struct output_file *was =
			before ? output_files_find(before, file->name) : NULL;
		bool unchanged = output_file_same(was, file);
		bool overruled = unchanged && was->flags & OUTPUT_OVERRULED;
		bool left = unchanged && was->flags & OUTPUT_LEFT;

		if (left && (!copy || !(was->flags & (OUTPUT_OVERRULED | OUTPUT_DOUBTFUL)))) {
			output_files_add(&host->known, was);
			continue;
		}
		if (!copy && (file->flags & OUTPUT_LINK || is_mixed(pass, host)))
			continue;
		if (pass->round->limit && file->flags & OUTPUT_OPEN) {
			if (copy)
				output_files_add(&host->known, file);
			continue;
		}
		/* Two hosts may write different small files of one size in the same clock tick. */
		if (copy ? output_file_same(file, copy) && !(overruled && file->size < SMALL_BYTES)
			 : !host->session->ssh && (unchanged || !before))
			output_files_add(&host->known, file);
		else if (!copy || !unchanged || overruled || left)
			output_files_add(aside, file);
	}
}

static int restore_host(const struct pass *pass, struct output_host *host)
{
	struct output_files aside = { 0 }, files = { 0 };
	uint64_t bytes = 0;
	int status;

	choose_aside(pass, host, &aside);
	for (size_t i = 0; i < pass->copies.count; i++) {
		const struct output_file *copy = &pass->copies.entries[i];

		if (copy->flags & OUTPUT_LINK || output_files_find(&host->known, copy->name))
			continue;
		output_files_add(&files, copy);
		bytes += copy->size;
	}
	if (files.count)
		log_info("%s: restoring %zu output file%s (%s)", host->name, files.count,
			 files.count == 1 ? "" : "s", units_show_bytes((double)bytes).text);
	if (aside.count && !host->session->ssh)
		log_warn("moving %zu file%s, such as '%s', to '%s/%s' to restore the run's outputs",
			 aside.count, aside.count == 1 ? "" : "s", aside.entries[0].name,
			 host->root, pass->aside);
	status = output_host_restore(host, &aside, pass->home, &files, &host->error);
	for (size_t i = 0; i < files.count; i++)
		output_files_add(&host->known, &files.entries[i]);
	output_files_sort(&host->known);
	output_files_release(&aside);
	output_files_release(&files);
	return status;
}

void output_round_restore(const struct output_round *round, const struct output_round *before)
{
	struct pass pass = { .round = round, .before = before, .moment = OUTPUT_INTERRUPTED };

	pass_begin(&pass);
	for_all(&pass, restore_host);
	pass_end(&pass);
}
