/* The orchestrator's connection to the service `outputs` on one host. */
#include "lib/provision/outputs/output_host.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/utf8.h"
#include "lib/config/opt.h"
#include "lib/protocol/service.h"
#include "lib/provision/connection/host_session.h"
#include "lib/rundir/layout.h"
#include "lib/ssh/ssh.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define ASK_S	  2.0 /* silence after which the host must prove reachable */
#define OUTSIDE_S 20.0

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
		     const struct output_files *copies, struct error *err)
{
	struct buf setup = { 0 };
	int type;

	wire_put_text(&setup, host->root);
	wire_put_text(&setup, aside);
	wire_put_u8(&setup, ssh_of(host) != NULL);
	wire_put_u32(&setup, host->number);
	wire_put_u8(&setup, host->program_runs);
	wire_put_u64(&setup, host->since_ns);
	for (size_t i = 0; i < patterns->count; i++)
		wire_put_text(&setup, patterns->values[i]);
	type = output_send(&host->stream, OUTPUT_SETUP, &setup, err);
	buf_release(&setup);
	for (size_t i = 0; i < copies->count && type == 0; i++)
		type = output_send_entry(&host->stream, OUTPUT_ENTRY, &copies->entries[i], err);
	if (type < 0 || output_send(&host->stream, OUTPUT_END, NULL, err) < 0)
		return -1;
	while ((type = output_receive(&host->stream, err)) == OUTPUT_ENTRY) {
		struct output_file file = output_file_get(&host->stream.payload);

		file.flags &= OUTPUT_HOST_FLAGS;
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
	if (status == 0 && !(file->flags & OUTPUT_INNER_LINK))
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
	const char *place = file->flags & OUTPUT_DOUBTFUL ? RUNDIR_PARTIAL : RUNDIR_OUTPUTS;
	SCOPED_FREE char *to = file->flags & OUTPUT_OVERRULED ? xasprintf(RUNDIR_OVERRULED "/%s/%s",
									  host->name, file->name)
							      : path_join(place, file->name);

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
		SCOPED_FREE char *name = staged_name(host, i);

		if (listed->entries[i].flags & OUTPUT_WANTED && status >= 0)
			status = commit(host, run_dir, i, err);
		if (listed->entries[i].flags & OUTPUT_WANTED && status < 0)
			output_remove(run_dir, name);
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

/* Prints the arguments, and the paths that sitecustomize.py has noted, that are outside the current
 * directory $d and hold files that are newer than it. Omits those within a printed one. */
static const char outside_script[] =
	"{ for p; do case $p in ../*) p=${d%/*}/${p#../} ;; esac; printf '%s\\n' \"$p\"; done\n"
	"cat .dstrain-outside; } | sed 's,/*$,/,' | LC_ALL=C sort -u | {\n"
	"last=//; while IFS= read -r p; do\n"
	"case $p in [!/]* | \"$last\"* | \"$d\"/* | /dev/* | /proc/* | /sys/*) continue ;; esac\n"
	"case $d/ in \"$p\"*) continue ;; esac\n"
	"find -H \"${p%/}\" -maxdepth 3 -type f -newer \"$d.lock\" | grep -q . || continue\n"
	"last=$p; printf '%s\\n' \"${p%/}\"; done; } | head -n 10\n";

void output_host_warn_outside(const struct output_host *host, const struct opt_texts *command)
{
	struct ssh_command run = { .marker = "dstrain-outside",
				   .timeout_s = OUTSIDE_S,
				   .stop = host->stop };
	SCOPED_BUF struct buf script = { 0 }, paths = { 0 };
	struct error err;

	buf_addf(&script, "echo %s\nexec 2>/dev/null\nd=\"%s\"\ncd \"$d\" || exit 0\nset --",
		 run.marker, host->root);
	for (size_t i = 1; i < command->count; i++) {
		const char *word = command->values[i], *equals = strchr(word, '=');

		if (!strchr(word, '/') || strchr(word, '\n'))
			continue;
		buf_addf(&script, " ");
		shell_add_word(&script, equals ? equals + 1 : word);
	}
	buf_addf(&script, "\n%s", outside_script);
	run.input = script.data;
	run.input_length = script.length;
	if (ssh_run(ssh_of(host), &run, &paths, &err) < 0)
		log_debug("%s", err.text);
	for (char *line = paths.data, *end; line && (end = strchr(line, '\n')); line = end + 1) {
		*end = '\0';
		utf8_mask_controls(line);
		log_warn("%s: '%s' is outside the program's directory, so its new files stay on "
			 "that "
			 "host; copy them with scp, and next time write to a path such as out/",
			 host->name, line);
	}
}

bool output_host_has(const struct output_host *host, uint32_t flag)
{
	for (size_t i = 0; i < host->known.count; i++)
		if (host->known.entries[i].flags & flag)
			return true;
	return false;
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
