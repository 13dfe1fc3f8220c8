/* Freezes the output files of all hosts as a generation of the run's backup. */
#include "lib/provision/outputs/output_round.h"

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/output_names.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/outputs/output_limit.h"
#include "lib/provision/outputs/output_pass.h"
#include "lib/provision/outputs/output_save.h"
#include "lib/rundir/layout.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

/* After a failure, the earlier generation is preferred in case of doubt. */
#define DISORDER_S 0.25

/* An open file may be another's, such as a log of this terminal. A model that
 * has changed since the program ended may be another run's. */
static bool is_programs(const struct output_local *local, const struct output_host *host,
			const struct output_file *file)
{
	const struct output_file *known = output_files_find(&host->known, file->name);
	bool meanwhile =
		file->modified_ns >= local->since_ns && file->modified_ns <= local->until_ns;

	if (known)
		return meanwhile || output_file_same(file, known) || !output_is_model(file->name);
	return meanwhile && (!(file->flags & OUTPUT_OPEN) || output_is_state(file->name)) &&
	       !local->is_users(local->arg, file->name);
}

static void omit_users(const struct output_pass *pass, struct output_host *host)
{
	for (size_t i = 0; i < host->listed.count; i++)
		if (!is_programs(&pass->round->local, host, &host->listed.entries[i]))
			host->listed.entries[i].flags |= OUTPUT_GONE;
	output_files_omit(&host->listed, OUTPUT_GONE);
}

/* A generation can be lost with a host or a directory. Its files then count as changed. */
static void forget_lost(const struct output_pass *pass, struct output_host *host)
{
	const uint32_t omitted = OUTPUT_OVERRULED | OUTPUT_DOUBTFUL | OUTPUT_LEFT;

	for (size_t i = 0; i < host->known.count; i++) {
		struct output_file *file = &host->known.entries[i];

		if ((file->flags & (OUTPUT_WRITTEN | omitted)) == OUTPUT_WRITTEN &&
		    !output_file_same(file, output_files_find(&pass->copies, file->name)))
			file->size = UINT64_MAX;
	}
}

/* A save that lacked the parts of a lost host may be whole once all hosts are back. */
static void forget_doubts(const struct output_round *round)
{
	for (size_t i = 0; i < round->count; i++)
		if (!output_host_takes_part(&round->hosts[i]))
			return;
	for (size_t i = 0; i < round->count; i++)
		output_files_omit(&round->hosts[i].known, OUTPUT_DOUBTFUL);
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

/* True if the host's new files may be those of another run or of the user. */
static bool is_shared(const struct output_pass *pass, const struct output_host *host)
{
	return pass->moment == OUTPUT_ABANDONED && host->session && !host->session->ssh;
}

/* Returns what to do with another version than the winner's. It is saved at the end, unless it is
 * large and may be a duplicate. */
static uint32_t overrule(const struct output_pass *pass, const struct output_host *host,
			 const struct output_file *file, const struct output_file *winner)
{
	if (!pass->round->limit || !host->session->ssh || output_file_same(file, winner) ||
	    file->size == 0)
		return OUTPUT_OVERRULED;
	if (file->size == winner->size && file->size >= OUTPUT_SMALL_BYTES)
		return OUTPUT_OVERRULED | OUTPUT_TWIN;
	return OUTPUT_OVERRULED |
	       (pass->moment == OUTPUT_RUNNING ? OUTPUT_DEFERRED : OUTPUT_WANTED);
}

/* True if this version won an earlier round, and another host's has replaced it since. */
static bool is_overtaken(const struct output_pass *pass, const struct output_host *host,
			 const struct output_file *file)
{
	const struct output_file *own = written_on(host, file->name);

	return pass->round->limit && output_file_same(own, file) &&
	       !(own->flags & OUTPUT_OVERRULED) && winner_of(pass->round, file->name) != own;
}

static void choose_files(const struct output_pass *pass, struct output_host *host)
{
	for (size_t i = 0; i < host->listed.count; i++) {
		struct output_file *file = &host->listed.entries[i];
		const struct output_file *winner;

		if (!has_changed(host, file) && !is_overtaken(pass, host, file))
			continue;
		if (is_shared(pass, host) && !output_pass_is_mixed(pass, host) &&
		    output_files_find(&pass->copies, file->name)) {
			file->flags |= OUTPUT_DEFERRED;
			continue;
		}
		file->flags |= OUTPUT_WRITTEN;
		winner = winner_of(pass->round, file->name);
		if (winner != file)
			file->flags |= overrule(pass, host, file, winner);
		else if (pass->moment == OUTPUT_RUNNING && !pass->round->limit &&
			 file->flags & OUTPUT_OPEN && output_is_log(file->name))
			file->flags |= OUTPUT_DEFERRED;
		else if (!output_file_same(file, output_files_find(&pass->copies, file->name)))
			file->flags |= OUTPUT_WANTED;
		host->writes |= winner == file && output_is_state(file->name);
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

/* Lists the copies that a host has removed, or that have made room for newer files. A host that has
 * lost its directory has removed nothing. */
static struct output_files find_removed(const struct output_pass *pass)
{
	struct output_files removed = { 0 };

	for (size_t i = 0; i < pass->copies.count; i++) {
		struct output_file copy = pass->copies.entries[i];

		for (size_t k = 0; k < pass->round->count; k++) {
			const struct output_host *host = &pass->round->hosts[k];
			const struct output_file *was = output_files_find(&host->known, copy.name);
			const struct output_file *now = output_files_find(&host->listed, copy.name);

			if (output_host_takes_part(host) && !is_shared(pass, host) &&
			    host->is_intact && output_file_same(was, &copy) &&
			    !(was->flags & OUTPUT_OVERRULED) &&
			    (!now || (now->flags & OUTPUT_LEFT && output_file_same(now, &copy))))
				copy.flags |= OUTPUT_GONE;
		}
		if (copy.flags & OUTPUT_GONE)
			output_files_add(&removed, &copy);
	}
	return removed;
}

/* Returns the copies without the removed ones, and with the WANTED files that lack these flags. */
static struct output_files compose(const struct output_pass *pass,
				   const struct output_files *removed, uint32_t omitted)
{
	SCOPED(output_files_release) struct output_files changes = { 0 };
	struct output_files files = output_files_copy(&pass->copies);

	for (const struct output_host *host = pass->round->hosts;
	     host < pass->round->hosts + pass->round->count; host++)
		for (size_t i = 0; i < host->listed.count; i++)
			if ((host->listed.entries[i].flags & (OUTPUT_WANTED | omitted)) ==
			    OUTPUT_WANTED)
				output_files_add(&changes, &host->listed.entries[i]);
	output_files_sort(&changes);
	output_files_update(&files, removed);
	output_files_update(&files, &changes);
	return files;
}

/* A dropped host writes nothing more, so the others' checkpoints are whole without it. Until a save
 * has been seen, any host may write a part. */
static void find_missing(const struct output_pass *pass, struct output_save *save)
{
	for (size_t i = 0; i < pass->round->count; i++) {
		const struct output_host *host = &pass->round->hosts[i];
		bool is_wiped = !host->is_intact && host->listed.count == 0;

		if ((host->session && host->session->is_dropped) ||
		    (output_host_takes_part(host) && !is_wiped))
			continue;
		save->lacks_writer |= host->writes || pass->round->is_first;
	}
}

/* Flags the files of `state` that belong to an unfinished save. Returns false during a save. */
static bool check_save(struct output_pass *pass, struct output_files *state, double began)
{
	struct output_round *round = pass->round;
	struct output_save save = { .state = state,
				    .base = &pass->copies,
				    .runs = pass->moment == OUTPUT_RUNNING,
				    .is_over = pass->moment == OUTPUT_STOPPED || round->complete,
				    .is_first = round->is_first && pass->moment != OUTPUT_RUNNING,
				    .is_sudden = pass->moment == OUTPUT_ABANDONED ||
						 pass->moment == OUTPUT_KILLED ||
						 round->watch.saves > 0,
				    .is_stop = stop_signal(),
				    .tolerance_s = DISORDER_S };
	enum output_pause pause;

	if (save.runs) {
		pause = output_watch_update(
			&round->watch,
			&(struct output_listing){
				state, began, clock_now(), round->step,
				round->is_first && output_save_newest(state, OUTPUT_WANTED) });
		if (pause == OUTPUT_CHANGING)
			return false;
		save.is_over = pause == OUTPUT_OVER;
		save.tolerance_s = round->watch.quiet_s;
	}
	if (!round->complete)
		find_missing(pass, &save);
	if (pass->moment != OUTPUT_FINISHED)
		output_save_doubt(&save);
	return true;
}

/* Passes the flags of `state` on to the hosts' lists. Files that the program will not touch again,
 * or that a restart can do without, need no second copy on their host's disk. */
static void take_flags(const struct output_pass *pass, const struct output_files *state)
{
	SCOPED(output_files_release) struct output_files whole = output_files_copy(state);

	output_files_omit(&whole, OUTPUT_DOUBTFUL);
	output_save_mark_spare(&whole);
	for (struct output_host *host = pass->round->hosts;
	     host < pass->round->hosts + pass->round->count; host++)
		for (size_t i = 0; i < host->listed.count; i++) {
			struct output_file *file = &host->listed.entries[i];
			const struct output_file *own = output_files_find(&whole, file->name);

			if (!(file->flags & OUTPUT_WANTED))
				continue;
			if (!(file->flags & OUTPUT_OVERRULED))
				file->flags |= own ? own->flags & (OUTPUT_LOOSE | BACKUP_SPARE)
						   : OUTPUT_DOUBTFUL;
			if (pass->moment == OUTPUT_RUNNING && file->flags & OUTPUT_DOUBTFUL)
				file->flags ^= OUTPUT_WANTED | OUTPUT_DEFERRED;
			if (host->session->ssh && file->size >= OUTPUT_SMALL_BYTES &&
			    (pass->moment == OUTPUT_FINISHED ||
			     file->flags & (BACKUP_SPARE | OUTPUT_DOUBTFUL | OUTPUT_OVERRULED)))
				file->flags |= OUTPUT_SHARES;
		}
}

/* A checkpoint's copy is removed only if one that is at least as new remains. Until the program has
 * completed, other copies are removed only together with a change. */
static struct output_files allow_removals(const struct output_pass *pass,
					  const struct output_files *state)
{
	struct output_files removed = find_removed(pass);
	const struct output_file *last = output_save_newest(&removed, 0),
				 *kept = output_save_newest(state, 0);
	bool allows = pass->moment == OUTPUT_FINISHED && state->count;

	for (size_t i = 0; i < state->count; i++)
		allows |= (state->entries[i].flags & (OUTPUT_WANTED | OUTPUT_DOUBTFUL)) ==
			  OUTPUT_WANTED;
	if (last)
		allows = kept && kept->modified_ns >= last->modified_ns &&
			 (kept->flags & OUTPUT_WANTED || pass->moment == OUTPUT_FINISHED);
	for (size_t i = 0; i < removed.count && !allows; i++)
		if (!(removed.entries[i].flags & BACKUP_SPARE) || !kept ||
		    pass->moment == OUTPUT_ABANDONED)
			removed.entries[i].flags |= OUTPUT_DEFERRED;
	output_files_omit(&removed, OUTPUT_DEFERRED);
	return removed;
}

/* Updates what is known of a host. A removed file stays known as long as it has a copy. */
static void remember(struct output_host *host, const struct output_files *copies)
{
	struct output_files known = { 0 };

	for (size_t i = 0; i < host->listed.count; i++) {
		struct output_file file = host->listed.entries[i];
		const struct output_file *was = output_files_find(&host->known, file.name);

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

		if (!output_files_find(&host->listed, was->name) &&
		    !(was->flags & OUTPUT_OVERRULED) &&
		    output_file_same(was, output_files_find(copies, was->name)))
			output_files_add(&known, was);
	}
	output_files_sort(&known);
	output_files_release(&host->known);
	host->known = known;
}

static int freeze_host(const struct output_pass *pass, struct output_host *host)
{
	(void)pass;
	return output_host_freeze(host, &host->error);
}

/* Returns false if a part of the save has changed meanwhile, or could not be frozen. On this
 * machine, a small file that changes stays where the user expects it. */
static bool is_frozen(const struct output_pass *pass, struct output_host *host)
{
	for (size_t i = 0; i < host->listed.count; i++) {
		const struct output_file *file = &host->listed.entries[i];

		if ((file->flags & (OUTPUT_WANTED | OUTPUT_DEFERRED)) !=
			    (OUTPUT_WANTED | OUTPUT_DEFERRED) ||
		    file->flags & (OUTPUT_LOOSE | OUTPUT_DOUBTFUL | OUTPUT_OVERRULED) ||
		    (output_pass_is_mixed(pass, host) && !output_is_weighty(file)))
			continue;
		if (!host->failed && pass->moment != OUTPUT_RUNNING)
			host->failed =
				error_set(&host->error, "'%s' is still changing", file->name);
		return false;
	}
	return true;
}

/* A host's own versions are not restored, so a restart's must not replace them. Caller frees. */
static char *versions_folder(const struct output_round *round, const struct output_host *host)
{
	if (!round->is_restart)
		return xstrdup(host->name);
	return xasprintf("%s/restart-%.3f", host->name, (double)round->local.since_ns / 1e9);
}

/* Adds the files that are kept for the user, but never restored. Half-written ones are not worth
 * their transfer once the program has saved again. */
static void add_beside(struct output_pass *pass, struct output_files *files)
{
	SCOPED(output_files_release) struct output_files added = { 0 };

	for (const struct output_host *host = pass->round->hosts;
	     host < pass->round->hosts + pass->round->count; host++) {
		SCOPED_FREE char *folder = versions_folder(pass->round, host);

		for (size_t i = 0; i < host->listed.count; i++) {
			struct output_file file = host->listed.entries[i];

			if (!file.digest[0] || !(file.flags & (OUTPUT_OVERRULED | OUTPUT_DOUBTFUL)))
				continue;
			file.name =
				file.flags & OUTPUT_OVERRULED
					? xasprintf(BACKUP_BESIDE "hosts/%s/%s", folder, file.name)
					: xasprintf(BACKUP_BESIDE "partial/%s", file.name);
			output_files_add(&added, &file);
			free(file.name);
		}
	}
	output_files_sort(&added);
	output_files_omit(&pass->beside,
			  OUTPUT_SHARES |
				  (output_save_newest(files, OUTPUT_WANTED) ? OUTPUT_DOUBTFUL : 0));
	output_files_update(files, &pass->beside);
	output_files_update(files, &added);
}

/* The last files of a completed program are no pattern for the saves of a later start. */
static void add_generation(struct output_pass *pass, struct output_files *files)
{
	const struct output_file *newest = output_save_newest(files, OUTPUT_WANTED);
	SCOPED_FREE char *name = newest ? xstrdup(newest->name) : NULL;
	struct output_number number;

	if (name && output_number_find(&number, name))
		name[number.end] = '\0';
	add_beside(pass, files);
	for (struct output_file *file = files->entries; file < files->entries + files->count;
	     file++) {
		if (pass->moment == OUTPUT_FINISHED ||
		    (name != NULL) != ((file->flags & OUTPUT_WANTED) != 0))
			file->flags &= ~(uint32_t)OUTPUT_WRITTEN;
		file->flags &= OUTPUT_INNER_LINK | OUTPUT_COMPLETE | OUTPUT_LOOSE | OUTPUT_WRITTEN |
			       OUTPUT_DOUBTFUL;
	}
	output_save_mark_spare(files);
	backup_add(pass->round->backup, files, name);
}

static void log_omissions(const struct output_pass *pass, const struct output_host *host)
{
	const char *name = NULL;
	size_t count = count_flagged(host, OUTPUT_WANTED | OUTPUT_DOUBTFUL, &name);

	if (count)
		log_warn("%s: %zu output file%s, such as '%s', may be half-written; saved in "
			 "'%s/" RUNDIR_PARTIAL "', without replacing earlier copies",
			 host->name, count, count == 1 ? "" : "s", name, pass->round->run_dir);
	count = count_flagged(host, OUTPUT_WANTED | OUTPUT_OVERRULED, &name);
	if (count)
		log_info("%s: another host also wrote %zu file%s, such as '%s'; they are not "
			 "merged, and this host's versions are in '%s/" RUNDIR_OVERRULED "/%s'",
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

/* Returns false unless all hosts have frozen their parts. */
static bool freeze(struct output_pass *pass, const struct output_files *state, double time)
{
	struct output_round *round = pass->round;
	SCOPED(output_files_release)
	struct output_files removed = allow_removals(pass, state), files = { 0 };
	bool is_whole = true, has_changes = removed.count > 0;
	const char *name;

	backup_freeze(round->backup, time);
	output_pass_run(pass, freeze_host);
	for (size_t i = 0; i < round->count; i++) {
		is_whole &= is_frozen(pass, &round->hosts[i]);
		has_changes |= count_flagged(&round->hosts[i], OUTPUT_WANTED, &name) > 0;
	}
	files = compose(pass, &removed, OUTPUT_OVERRULED | OUTPUT_DOUBTFUL | OUTPUT_DEFERRED);
	if (is_whole && has_changes)
		add_generation(pass, &files);
	for (struct output_host *host = round->hosts; host < round->hosts + round->count; host++) {
		if (!is_whole || !has_changes)
			backup_discard(round->backup, &host->listed);
		if (!is_whole || !output_host_takes_part(host))
			continue;
		remember(host, &files);
		log_omissions(pass, host);
	}
	return is_whole;
}

/* Returns the newest changed file of `state` that may be half-written, or NULL. */
static const char *find_unfinished(const struct output_files *state)
{
	const struct output_file *whole = output_save_newest(state, 0);

	for (size_t i = 0; i < state->count; i++)
		if (state->entries[i].flags & OUTPUT_DOUBTFUL &&
		    output_is_weighty(&state->entries[i]) &&
		    (!whole || state->entries[i].modified_ns >= whole->modified_ns))
			return state->entries[i].name;
	return NULL;
}

static enum output_result collect(struct output_pass *pass, double began, double time)
{
	struct output_round *round = pass->round;
	SCOPED(output_files_release) struct output_files removed = find_removed(pass);
	SCOPED(output_files_release)
	struct output_files state = compose(pass, &removed, OUTPUT_OVERRULED);
	bool is_paused = check_save(pass, &state, began);
	bool has_save = output_save_newest(&state, OUTPUT_WANTED);
	const char *unfinished = find_unfinished(&state);
	SCOPED_FREE char *why =
		unfinished ? xasprintf("the save of '%s' seems unfinished", unfinished) : NULL;

	if (!is_paused) {
		backup_delay(round->backup, "the program's files keep changing");
		return OUTPUT_UNFINISHED;
	}
	round->is_first &= !has_save;
	take_flags(pass, &state);
	if (round->limit)
		output_limit_apply(round, &pass->copies, &state);
	if (pass->moment == OUTPUT_RUNNING && !has_save && !round->is_due) {
		backup_delay(round->backup, why);
		return why ? OUTPUT_UNFINISHED : OUTPUT_UNCHANGED;
	}
	if (!freeze(pass, &state, time))
		return OUTPUT_UNFINISHED;
	round->is_due = false;
	backup_delay(round->backup, why);
	return why && !has_save ? OUTPUT_UNFINISHED : OUTPUT_ATTEMPTED;
}

enum output_result output_round_collect(struct output_round *round, enum output_moment moment)
{
	struct output_pass pass = { .round = round, .moment = moment };
	double began = clock_now(), time = clock_wall();
	enum output_result result;

	output_pass_begin(&pass);
	if (moment == OUTPUT_ABANDONED && !round->complete)
		forget_doubts(round);
	for (size_t i = 0; i < round->count; i++) {
		if (output_pass_is_mixed(&pass, &round->hosts[i]))
			omit_users(&pass, &round->hosts[i]);
		if (moment != OUTPUT_ABANDONED && output_host_takes_part(&round->hosts[i]))
			forget_lost(&pass, &round->hosts[i]);
	}
	for (size_t i = 0; i < round->count; i++)
		choose_files(&pass, &round->hosts[i]);
	result = collect(&pass, began, time);
	output_pass_end(&pass);
	return result;
}
