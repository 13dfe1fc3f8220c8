/* Gives the hosts of a start the files of the newest generation. */
#include "lib/provision/outputs/output_restore.h"

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/protocol/output_names.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/backup/backup_near.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/outputs/output_pass.h"
#include "lib/provision/outputs/output_save.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

struct restoration {
	struct output_pass pass; /* first, so that an action finds the rest */
	const struct output_round *before;
	struct output_files *aside, *wanted, *offered; /* for each session */
};

/* Returns the files that a host had in the previous start; NULL if it took no part. */
static const struct output_files *known_before(const struct output_round *before,
					       const struct output_host *host)
{
	for (size_t i = 0; i < before->count; i++)
		if (strcmp(before->hosts[i].name, host->name) == 0)
			return &before->hosts[i].known;
	return NULL;
}

/* Chooses the files to move out of the way: other versions than the run's, and files that the run
 * does not have. In the user's own directory, the latter stay unless they have changed since the
 * previous start, and always stay without patterns. So do files that are in use or beyond the
 * limit. Those that stay become `known`, unless they are the user's. */
static void choose_aside(const struct output_pass *pass, struct output_host *host,
			 const struct output_files *before, struct output_files *aside)
{
	for (size_t i = 0; i < host->listed.count; i++) {
		struct output_file *file = &host->listed.entries[i];
		const struct output_file *copy = output_files_find(&pass->copies, file->name);
		const struct output_file *was =
			before ? output_files_find(before, file->name) : NULL;
		bool unchanged = output_file_same(was, file);
		bool overruled = unchanged && was->flags & OUTPUT_OVERRULED;
		bool left = unchanged && was->flags & OUTPUT_LEFT;

		if (unchanged && !copy && host->session->ssh &&
		    !(was->flags & (OUTPUT_WRITTEN | OUTPUT_LEFT)))
			file->flags |=
				OUTPUT_GONE; /* it was restored, and another host has removed it */
		if (unchanged && was->flags & OUTPUT_DOUBTFUL && !(file->flags & OUTPUT_OPEN)) {
			output_files_add(aside, file);
			continue;
		}
		if (left && (!copy || !overruled)) {
			output_files_add(&host->known, was);
			continue;
		}
		if (!copy && (file->flags & OUTPUT_LINK || output_pass_is_mixed(pass, host)))
			continue;
		if (pass->round->limit && file->flags & OUTPUT_OPEN) {
			if (copy)
				output_files_add(&host->known, file);
			continue;
		}
		/* Two hosts may write different small files of one size in the same clock tick. */
		if (copy ? output_file_same(file, copy) &&
				    !(overruled && file->size < OUTPUT_SMALL_BYTES)
			 : !host->session->ssh && (unchanged || !before))
			output_files_add(&host->known, file);
		else if (!copy || !unchanged || overruled || left ||
			 file->modified_ns > copy->modified_ns)
			output_files_add(aside, file);
	}
}

/* True if only one host needs the file, because the others would fetch it when they open it. */
static bool is_offered(const struct output_pass *pass, const struct output_file *file)
{
	const struct opt_texts *command = pass->round->command;
	struct output_number number;
	SCOPED_FREE char *name = NULL;

	if (!pass->round->shares || !pass->round->limit || !(file->flags & BACKUP_SPARE) ||
	    file->size < OUTPUT_SMALL_BYTES || strchr(file->name, '\n') ||
	    !output_number_find(&number, file->name))
		return false;
	name = xstrndup(file->name + number.parent, number.end - number.parent);
	for (size_t i = 0; i < command->count; i++)
		if (strstr(command->values[i], name))
			return false;
	return true;
}

/* Prefers a host that has the file, and then one that may have its second copy. */
static const struct output_host *choose_holder(const struct restoration *all, const char *name)
{
	const struct output_round *round = all->pass.round;
	const struct output_host *earlier = NULL;

	for (const struct output_host *host = round->hosts; host < round->hosts + round->count;
	     host++) {
		if (output_files_find(&host->known, name))
			return host;
		if (!earlier && known_before(all->before, host))
			earlier = host;
	}
	return earlier ? earlier : round->hosts;
}

static void choose_wanted(struct restoration *all, struct output_file file)
{
	const struct output_round *round = all->pass.round;
	const struct output_host *holder =
		is_offered(&all->pass, &file) ? choose_holder(all, file.name) : NULL;

	if (holder)
		output_files_add(&all->offered[holder->client.number], &file);
	for (const struct output_host *host = round->hosts; host < round->hosts + round->count;
	     host++)
		if ((!holder || host == holder) && !output_files_find(&host->known, file.name))
			output_files_add(&all->wanted[host->client.number], &file);
}

static int restore_host(const struct output_pass *pass, struct output_host *host)
{
	const struct restoration *all = (const struct restoration *)pass;
	struct output_client *client = &host->client;
	struct output_files *aside = &all->aside[client->number],
			    *files = &all->wanted[client->number];

	if (aside->count && !host->session->ssh)
		log_warn("moving %zu file%s, such as '%s', to '%s/%s' to restore the run's outputs",
			 aside->count, aside->count == 1 ? "" : "s", aside->entries[0].name,
			 host->root, host->aside);
	if (output_client_call(client, OUTPUT_ASIDE, aside, NULL, &host->error) < 0 ||
	    output_client_call(client, OUTPUT_THAW, files, NULL, &host->error) < 0)
		return -1;
	for (size_t i = 0; i < files->count; i++)
		files->entries[i].flags = 0;
	output_files_update(&host->known, files);
	return output_client_call(client, OUTPUT_OFFER, &all->offered[client->number], NULL,
				  &host->error);
}

/* No host's directory changes until all hosts have the objects. */
static bool supply(struct restoration *all, const struct host_sessions *sessions)
{
	SCOPED_FREE struct error *errors = xcalloc(sessions->count, sizeof(*errors));
	SCOPED_FREE int *status = xcalloc(sessions->count, sizeof(*status));
	const struct output_round *round = all->pass.round;

	for (const struct output_host *host = round->hosts; host < round->hosts + round->count;
	     host++) {
		const struct output_files *files = &all->wanted[host->client.number];

		if (host->failed)
			return false;
		if (files->count)
			log_info("%s: restoring %zu output file%s (%s)", host->name, files->count,
				 files->count == 1 ? "" : "s",
				 units_show_bytes((double)output_files_bytes(files, 0)).text);
	}
	if (backup_supply(round->backup, sessions, all->wanted, status, errors) == 0)
		return true;
	for (struct output_host *host = round->hosts; host < round->hosts + round->count; host++) {
		host->failed = status[host->client.number] < 0;
		host->error = errors[host->client.number];
	}
	return false;
}

void output_restore(struct output_round *round, const struct output_round *before,
		    const struct host_sessions *sessions)
{
	size_t count = sessions->count;
	const struct output_file *newest;
	double age_s; /* negative if the writer's clock is ahead */
	SCOPED_FREE struct output_files *lists = xcalloc(3 * count, sizeof(*lists));
	struct restoration all = { { .round = round, .moment = OUTPUT_INTERRUPTED },
				   before,
				   lists,
				   lists + count,
				   lists + 2 * count };

	output_pass_begin(&all.pass);
	for (struct output_host *host = round->hosts; host < round->hosts + round->count; host++)
		choose_aside(&all.pass, host, known_before(before, host),
			     &all.aside[host->client.number]);
	for (size_t i = 0; i < all.pass.copies.count; i++)
		choose_wanted(&all, all.pass.copies.entries[i]);
	if (supply(&all, sessions))
		output_pass_run(&all.pass, restore_host);
	newest = output_save_newest(&all.pass.copies, 0);
	age_s = newest ? clock_wall() - (double)newest->modified_ns * 1e-9 : 0;
	if (newest)
		log_info("the newest saved file is '%s', written %s ago", newest->name,
			 units_show_seconds(age_s > 0 ? age_s : 0).text);
	round->is_first &= !newest;
	output_pass_end(&all.pass);
	for (size_t i = 0; i < 3 * count; i++)
		output_files_release(&lists[i]);
}
