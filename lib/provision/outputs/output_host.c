/* The orchestrator's connection to the service `outputs` on one host. */
#include "lib/provision/outputs/output_host.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/protocol/service.h"
#include "lib/provision/connection/host_session.h"
#include "lib/rundir/layout.h"
#include "lib/ssh/ssh.h"
#include "lib/system/file.h"

#define ASK_S 2.0 /* silence after which the host must prove reachable */

static struct ssh *ssh_of(const struct output_host *host)
{
	return host->own ? host->own : host->session->ssh;
}

static int check_wait(void *arg, double seconds, struct error *err)
{
	const struct output_host *host = arg;

	if (*host->stop)
		return error_set(err, "interrupted");
	if (!ssh_of(host))
		return 0;
	if (seconds > BLOCK_STALL_S)
		return error_set(err, "no response for %g seconds", BLOCK_STALL_S);
	if (seconds > ASK_S && !ssh_is_reachable(ssh_of(host)) && !ssh_is_reachable(ssh_of(host)))
		return error_set(err, "the host is unreachable");
	return 0;
}

/* Unlike ssh_start, ssh_run also works after a request to stop the run. */
static int start_remote(struct output_host *host, struct error *err)
{
	SCOPED_FREE char *line = xasprintf("exec \"%s\" agent outputs", host->session->binary);
	SCOPED_BUF struct buf output = { 0 };
	struct ssh_command command = { .command = line,
				       .timeout_s = BLOCK_STALL_S,
				       .stop = host->stop,
				       .ready = SERVICE_GREETING,
				       .running = &host->process };

	if (!ssh_is_reachable(ssh_of(host)) && !ssh_is_reachable(ssh_of(host)))
		return error_set(err, "the host is unreachable");
	if (ssh_run(ssh_of(host), &command, &output, err) < 0)
		return -1;
	return host->process.ops ? 0 : error_set(err, "the login shell did not run the command");
}

int output_host_start(struct output_host *host, struct error *err)
{
	char program[] = "/proc/self/exe", command[] = "agent", service[] = "outputs";
	char *argv[] = { program, command, service, NULL };

	if ((ssh_of(host) ? start_remote(host, err)
			  : process_start(&host->process, argv, NULL, err)) < 0)
		return -1;
	host->stream = (struct output_stream){
		.in = host->process.out, .out = host->process.in, .waits = check_wait, .arg = host
	};
	return 0;
}

int output_host_list(struct output_host *host, const struct opt_texts *patterns, const char *aside,
		     struct error *err)
{
	struct buf setup = { 0 };
	int type;

	wire_put_text(&setup, host->root);
	wire_put_text(&setup, aside);
	wire_put_u8(&setup, ssh_of(host) != NULL);
	wire_put_u32(&setup, host->number);
	for (size_t i = 0; i < patterns->count; i++)
		wire_put_text(&setup, patterns->values[i]);
	type = output_send(&host->stream, OUTPUT_SETUP, &setup, err);
	buf_release(&setup);
	if (type < 0 || output_send(&host->stream, OUTPUT_END, NULL, err) < 0)
		return -1;
	while ((type = output_receive(&host->stream, err)) == OUTPUT_ENTRY) {
		struct output_file file = output_file_get(&host->stream.payload);

		file.flags &= 2 * OUTPUT_LAST_FLAG - 1;
		if (file.flags & OUTPUT_LINK || output_matches_any(patterns, file.name))
			output_files_add(&host->listed, &file);
		free(file.name);
	}
	output_files_sort(&host->listed);
	return type < 0 ? -1 : 0;
}

/* Returns where listed file i waits for the others, relative to the run directory. Caller frees. */
static char *staged_name(const struct output_host *host, size_t i)
{
	return xasprintf(RUNDIR_WORK "/output-%u-%zu" FILE_TEMPORARY, host->number, i);
}

/* Files arrive in the order of the requests, so the names in the reply are not used. */
static int stage(struct output_host *host, const char *run_dir, size_t i, struct error *err)
{
	struct output_file *file = &host->listed.entries[i];
	SCOPED_FREE char *name = staged_name(host, i), *path = path_join(run_dir, name);
	struct error why;
	int status = output_receive(&host->stream, &why);

	if (status == OUTPUT_FILE)
		status = output_receive_file(&host->stream, file, path, &why);
	else if (status >= 0)
		status = error_set(&why, "expected a file (protocol error)");
	if (status == 0)
		status = file_sync(path, &why);
	if (status > 0)
		file->flags ^= OUTPUT_WANTED | OUTPUT_DEFERRED;
	if (status != 0)
		error_set(err, "'%s': %s", file->name, why.text);
	return status;
}

static int commit(const struct output_host *host, const char *run_dir, size_t i, struct error *err)
{
	const struct output_file *file = &host->listed.entries[i];
	SCOPED_FREE char *from = staged_name(host, i);
	SCOPED_FREE char *to = path_join(
		file->flags & OUTPUT_DOUBTFUL ? RUNDIR_PARTIAL : RUNDIR_OUTPUTS, file->name);

	return output_move(run_dir, from, to, err);
}

int output_host_fetch(struct output_host *host, const char *run_dir, struct error *err)
{
	const struct output_files *listed = &host->listed;
	bool deferred = false;
	int status = 0;

	for (size_t i = 0; i < listed->count && status == 0; i++)
		if (listed->entries[i].flags & OUTPUT_WANTED)
			status = output_send_entry(&host->stream, OUTPUT_WANT, &listed->entries[i],
						   err);
	if (status == 0)
		status = output_send(&host->stream, OUTPUT_END, NULL, err);
	for (size_t i = 0; i < listed->count && status >= 0; i++) {
		if (listed->entries[i].flags & OUTPUT_WANTED)
			status = stage(host, run_dir, i, err);
		deferred |= status > 0;
	}
	for (size_t i = 0; i < listed->count; i++) {
		char *name = staged_name(host, i);

		if (listed->entries[i].flags & OUTPUT_WANTED && status >= 0)
			status = commit(host, run_dir, i, err);
		if (listed->entries[i].flags & OUTPUT_WANTED && status < 0)
			output_remove(run_dir, name);
		free(name);
	}
	return status < 0 ? -1 : deferred;
}

int output_host_restore(struct output_host *host, const struct output_files *aside,
			const char *home, const struct output_files *files, struct error *err)
{
	for (size_t i = 0; i < aside->count; i++)
		if (output_send_entry(&host->stream, OUTPUT_ASIDE, &aside->entries[i], err) < 0)
			return -1;
	for (size_t i = 0; i < files->count; i++)
		if (output_send_file(&host->stream, home, &files->entries[i], err) < 0)
			return -1;
	if (output_send(&host->stream, OUTPUT_END, NULL, err) < 0)
		return -1;
	return output_receive(&host->stream, err) < 0 ? -1 : 0;
}

void output_host_end_round(struct output_host *host)
{
	output_stream_release(&host->stream);
	process_release(&host->process);
	output_files_release(&host->listed);
}

void output_host_release(struct output_host *host)
{
	output_host_end_round(host);
	output_files_release(&host->known);
	ssh_close(host->own);
	free(host->root);
	free(host->name);
	*host = (struct output_host){ 0 };
}
