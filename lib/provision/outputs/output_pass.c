/* One pass over the hosts of a start. */
#include "lib/provision/outputs/output_pass.h"

#include "lib/provision/backup/backup.h"
#include "lib/provision/connection/host_session.h"
#include "lib/system/fanout.h"

bool output_pass_is_mixed(const struct output_pass *pass, const struct output_host *host)
{
	return pass->round->limit && host->session && !host->session->ssh;
}

bool output_host_takes_part(const struct output_host *host)
{
	return host->session && !host->failed && !(host->session->is_dropped && host->session->ssh);
}

static void act(void *arg, size_t i)
{
	const struct output_pass *pass = arg;
	struct output_host *host = &pass->round->hosts[i];

	if (output_host_takes_part(host))
		host->failed = pass->action(pass, host) != 0;
}

void output_pass_run(struct output_pass *pass,
		     int (*action)(const struct output_pass *, struct output_host *))
{
	pass->action = action;
	fanout_each(pass->round->count, pass->round->width, act, pass);
}

static int list_host(const struct output_pass *pass, struct output_host *host)
{
	uint64_t since_ns = output_pass_is_mixed(pass, host) ? pass->round->local.since_ns : 0;

	return output_host_list(host, &pass->copies, pass->moment == OUTPUT_RUNNING, since_ns,
				&host->error);
}

void output_pass_begin(struct output_pass *pass)
{
	const struct output_round *round = pass->round;

	backup_newest(round->backup, &pass->copies, IGNORE_ERROR);
	for (size_t i = 0; i < pass->copies.count; i++) {
		struct output_file *file = &pass->copies.entries[i];

		if (backup_is_beside(file->name))
			output_files_add(&pass->beside, file);
		if (!output_matches_any(round->patterns, file->name))
			file->flags |= OUTPUT_GONE;
	}
	output_files_omit(&pass->copies, OUTPUT_GONE);
	for (size_t i = 0; i < round->count; i++) {
		struct output_host *host = &round->hosts[i];

		host->failed = false;
		if (output_host_takes_part(host) &&
		    !host->session->ssh) /* it would die with a fanout thread */
			host->failed = output_client_open(&host->client, &host->error) < 0;
	}
	output_pass_run(pass, list_host);
}

void output_pass_end(struct output_pass *pass)
{
	for (size_t i = 0; i < pass->round->count; i++) {
		struct output_host *host = &pass->round->hosts[i];

		output_files_release(&host->listed);
		if (pass->moment != OUTPUT_RUNNING || !output_host_takes_part(host))
			output_host_close(host);
	}
	output_files_release(&pass->copies);
	output_files_release(&pass->beside);
}
