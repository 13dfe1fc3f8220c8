/* The connections to the service `outputs` on the hosts, and the record of the hosts' files. */
#include "lib/provision/outputs/output_host.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/utf8.h"
#include "lib/config/opt.h"
#include "lib/protocol/output_names.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/connection/host_session.h"
#include "lib/rundir/layout.h"
#include "lib/ssh/ssh.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define OUTSIDE_S 20.0
#define RECORD	  RUNDIR_WORK "/outputs"

enum { EXEMPTING_VERSION = 4, RECORD_VERSION = 5 }; /* they have the same fields */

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

struct output_host *output_round_add(struct output_round *round, char *name)
{
	ARRAY_APPEND(round->hosts, round->count, (struct output_host){ .name = name });
	return &round->hosts[round->count - 1];
}

void output_round_release(struct output_round *round)
{
	for (size_t i = 0; i < round->count; i++)
		output_host_release(&round->hosts[i]);
	output_watch_release(&round->watch);
	free(round->hosts);
	round->hosts = NULL;
	round->count = 0;
}

/* Caller frees. */
static char *joined_patterns(const struct output_round *round)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < round->patterns->count; i++)
		buf_addf(&text, "%s\n", round->patterns->values[i]);
	return buf_take(&text);
}

void output_round_save(const struct output_round *round)
{
	SCOPED_FREE char *patterns = joined_patterns(round);
	SCOPED_FREE char *path = path_join(round->run_dir, RECORD);
	SCOPED_BUF struct buf bytes = { 0 };
	struct error err;

	wire_put_u32(&bytes, round->exempts ? EXEMPTING_VERSION : RECORD_VERSION);
	wire_put_text(&bytes, round->complete ? patterns : "");
	wire_put_u64(&bytes, round->local.since_ns);
	wire_put_u64(&bytes, round->local.until_ns);
	wire_put_u8(&bytes, round->complete);
	wire_put_u8(&bytes, round->only_collects);
	wire_put_u8(&bytes, round->is_first);
	wire_put_u8(&bytes, round->shares);
	for (size_t i = 0; i < round->count; i++) {
		const struct output_host *host = &round->hosts[i];

		wire_put_text(&bytes, host->name);
		wire_put_u8(&bytes, host->writes);
		wire_put_u64(&bytes, host->known.count);
		for (size_t k = 0; k < host->known.count; k++)
			output_file_put(&bytes, &host->known.entries[k]);
	}
	if (file_write(path, bytes.data, bytes.length, &err) < 0)
		log_debug("%s", err.text);
}

void output_round_load(struct output_round *round)
{
	SCOPED_FREE char *patterns = joined_patterns(round), *collected = NULL;
	SCOPED_FREE char *path = path_join(round->run_dir, RECORD);
	SCOPED_BUF struct buf bytes = { 0 };
	struct wire wire;
	uint32_t version;

	file_read(&bytes, path, SIZE_MAX / 2, IGNORE_ERROR);
	wire = wire_reader(buf_text(&bytes), bytes.length);
	version = wire_get_u32(&wire);
	wire.failed |= version < 2 || version > RECORD_VERSION;
	round->exempts = version == EXEMPTING_VERSION;
	collected = wire_get_text(&wire);
	if (version > 2) {
		round->local.since_ns = wire_get_u64(&wire);
		round->local.until_ns = wire_get_u64(&wire);
	}
	round->complete = version > 3 ? wire_get_u8(&wire) : collected[0] != '\0';
	round->only_collects = version > 3 && wire_get_u8(&wire);
	round->is_first = version > 3 && wire_get_u8(&wire);
	round->shares = version > 3 && wire_get_u8(&wire);
	while (wire.left && !wire.failed) {
		struct output_host *host = output_round_add(round, wire_get_text(&wire));

		host->writes = version > 3 && wire_get_u8(&wire);
		for (uint64_t left = wire_get_u64(&wire); left > 0 && !wire.failed; left--)
			ARRAY_APPEND(host->known.entries, host->known.count,
				     output_file_get(&wire));
	}
	if (wire.failed)
		output_round_release(round);
	round->complete &= !wire.failed && strcmp(collected, patterns) == 0;
}
