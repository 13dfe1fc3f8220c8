/* The orchestrator's connection to the service `outputs` on one host. */
#include "lib/provision/outputs/output_host.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/utf8.h"
#include "lib/config/opt.h"
#include "lib/protocol/output_names.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/connection/host_session.h"
#include "lib/ssh/ssh.h"
#include "lib/system/log.h"

#define OUTSIDE_S 20.0

/* A restored file has another time than its copy if the host's file system rounds it. */
static void take_listing(struct output_host *host, const struct output_files *copies)
{
	for (size_t i = 0; i < host->seen.count; i++) {
		struct output_file file = host->seen.entries[i];
		const struct output_file *copy = output_files_find(copies, file.name);

		file.flags &= OUTPUT_HOST_FLAGS;
		if (output_is_loose(file.name))
			file.flags |= OUTPUT_LOOSE;
		if (output_file_is_copy(&file, copy))
			file.modified_ns = copy->modified_ns;
		if (file.flags & OUTPUT_LINK ||
		    output_matches_any(host->client.patterns, file.name))
			output_files_add(&host->listed, &file);
	}
}

int output_host_list(struct output_host *host, const struct output_files *copies, bool runs,
		     uint64_t since_ns, struct error *err)
{
	SCOPED(output_files_release) struct output_files changes = { 0 };
	struct output_stream *stream = &host->client.stream;
	SCOPED_BUF struct buf request = { 0 };

	wire_put_u8(&request, runs);
	wire_put_u64(&request, since_ns);
	wire_put_u64(&request, host->outside_limit);
	host->outside_limit = 0;
	if ((!host->client.process.ops &&
	     output_client_call(&host->client, OUTPUT_COPIES, copies, NULL, err) < 0) ||
	    output_send(stream, OUTPUT_LIST, &request, err) < 0 ||
	    output_receive_list(stream, &changes, err) < 0)
		return -1;
	host->is_intact = wire_get_u8(&stream->payload);
	output_files_sort(&changes);
	output_files_update(&host->seen, &changes);
	take_listing(host, copies);
	return 0;
}

int output_host_freeze(struct output_host *host, struct error *err)
{
	SCOPED(output_files_release) struct output_files wanted = { 0 }, frozen = { 0 };
	int status;

	for (size_t i = 0; i < host->listed.count; i++)
		if (host->listed.entries[i].flags & OUTPUT_WANTED)
			output_files_add(&wanted, &host->listed.entries[i]);
	status = wanted.count
			 ? output_client_call(&host->client, OUTPUT_FREEZE, &wanted, &frozen, err)
			 : 0;
	for (size_t i = 0; i < wanted.count; i++) {
		struct output_file *file = output_files_find(&host->listed, wanted.entries[i].name);
		const struct output_file *reply = output_files_find(&frozen, file->name);

		if (status == 0 && reply && reply->digest[0])
			memcpy(file->digest, reply->digest, DIGEST_HEX);
		else
			file->flags |= OUTPUT_DEFERRED;
	}
	return status;
}

/* Prints the arguments, and the paths that _work_copy.py has noted, that are outside the current
 * directory $d and hold files that are newer than it and have no copy. Omits those within a printed
 * one. */
static const char outside_script[] =
	"{ for p; do case $p in ../*) p=${d%/*}/${p#../} ;; esac; printf '%s\\n' \"$p\"; done\n"
	"cat .dstrain-outside .dstrain-saved; } | sed 's,/*$,/,' | LC_ALL=C sort -u | {\n"
	"last=//; while IFS= read -r p; do\n"
	"case $p in [!/]* | \"$last\"* | \"$d\"/* | /dev/* | /proc/* | /sys/*) continue ;; esac\n"
	"case $d/ in \"$p\"*) continue ;; esac\n"
	"find -H \"${p%/}\" -maxdepth 3 -type f -newer \"$d.lock\" | while IFS= read -r f; do\n"
	"c=" SNAPSHOT_SAVED
	"$f; [ -e \"$c\" ] && [ ! \"$f\" -nt \"$c\" ] || { echo left; break; }\n"
	"done | grep -q . || continue\n"
	"last=$p; printf '%s\\n' \"${p%/}\"; done; } | head -n 10\n";

void output_host_warn_outside(const struct output_host *host, const struct opt_texts *command)
{
	struct ssh_command run = { .marker = "dstrain-outside",
				   .timeout_s = OUTSIDE_S,
				   .stop = host->client.stop };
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
	run.input = &script;
	if (ssh_run(host->session->ssh, &run, &paths, &err) < 0)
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

void output_host_close(struct output_host *host)
{
	output_client_close(&host->client);
	output_files_release(&host->seen);
}

void output_host_unseat(struct output_host *host)
{
	output_host_close(host);
	free(TAKE(host->root));
	free(TAKE(host->aside));
	free(TAKE(host->store));
	host->session = NULL;
	host->failed = false;
}

void output_host_release(struct output_host *host)
{
	output_host_unseat(host);
	output_files_release(&host->known);
	free(host->name);
}
