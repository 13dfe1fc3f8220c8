/* Finds and removes the files and processes that runs left on a host. */
#include "lib/orchestrator/clean.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/host_session.h"
#include "lib/ssh/ssh.h"
#include "lib/system/process_run.h"

enum { ANSWER_S = 120 };

static const char marker[] = "dstrain-clean";

/*
 * Script for the host. The variables `dry` and `force` (0 or 1) and `c`, the cache, are set before
 * it. Prints a line for each item: kind, KiB, name. sshd starts a worker in a session of its own;
 * if the session's leader is gone or a child of init, the connection is gone, and so is the run. A
 * process is killed only if it still executes our file and has the same start time.
 */
static const char script[] =
	"umask 077\n"
	"u=$(id -u)\n"
	"echo dstrain-clean\n"
	"real=$(cd -P \"$c\" 2>/dev/null && pwd) || real=$c\n"
	"ours() { case $(readlink /proc/$1/exe 2>/dev/null) in\n"
	"\"$real\"/bin/*/dstrain | \"$real\"/bin/*/dstrain\\ *) ;; *) false ;; esac; }\n"
	"look() { s=$(cat /proc/$1/stat 2>/dev/null) || return 1\n"
	"set -- ${s##*) }; parent=$2 session=$4 start=${20}; }\n"
	"of_session() { look $1 && [ $parent -gt 1 ]; }\n"
	"from() { tr '\\000' '\\n' </proc/$1/environ 2>/dev/null |\n"
	"sed -n 's/^SSH_CONNECTION=\\([^ ]*\\) .*/, started from \\1/p'; }\n"
	"busy= kill=\n"
	"for d in /proc/[0-9]*; do\n"
	"p=${d#/proc/}\n"
	"ours $p && look $p || continue\n"
	"kill=\"$kill $p:$start\" kind=worker\n"
	"of_session $session && kind=busy busy=1\n"
	"[ $force = 1 ] && kind=worker\n"
	"echo $kind 0 \"pid $p ($(cat $d/comm))$(from $p)\"\n"
	"done\n"
	"[ \"$busy\" ] && [ $force = 0 ] && dry=1\n"
	"if [ $dry = 0 ]; then\n"
	"for k in $kill; do p=${k%:*}\n"
	"ours $p && look $p && [ $start = ${k#*:} ] && kill -9 $p\n"
	"done\n"
	"for k in $kill; do n=0\n"
	"while ours ${k%:*} && [ $n -lt 5 ]; do sleep 1; n=$((n + 1)); done\n"
	"done\n"
	"fi\n"
	"size() { set -- $(du -sk \"$1\" 2>/dev/null); echo ${1:-0}; }\n"
	"[ \"$busy\" ] && [ $force = 0 ] || {\n"
	"for f in \"$c\"/bin/*; do [ -e \"$f\" ] && echo program $(size \"$f\") \"$f\"; done\n"
	"for f in \"$c\"/data/*; do [ -e \"$f\" ] && echo data $(size \"$f\") \"$f\"; done\n"
	"for f in \"$c\"/work/*; do [ -d \"$f\" ] && echo snapshot $(size \"$f\") \"$f\"; done\n"
	"[ $dry = 1 ] || rm -rf \"$c\" || { echo cannot remove \"$c\" >&2; exit 1; }\n"
	"for r in \"$XDG_RUNTIME_DIR/dstrain\" /run/user/$u/dstrain /tmp/dstrain-$u; do\n"
	"[ -d \"$r\" ] && [ ! -L \"$r\" ] && [ -O \"$r\" ] || continue\n"
	"for f in \"$r\"/*; do\n"
	"[ -S \"$f\" ] && ! grep -qF \" $f\" /proc/net/unix || continue\n"
	"echo socket 0 \"$f\"\n"
	"[ $dry = 1 ] || rm -f \"$f\"\n"
	"done\n"
	"[ $dry = 1 ] || rmdir \"$r\" 2>/dev/null\n"
	"done\n"
	"}\n"
	"echo end 0 end\n";

static const char *const kind_words[CLEAN_KINDS] = {
	[CLEAN_PROGRAM] = "program", [CLEAN_DATA] = "data", [CLEAN_SOCKET] = "socket",
	[CLEAN_WORKER] = "worker",   [CLEAN_BUSY] = "busy", [CLEAN_SNAPSHOT] = "snapshot",
};

static void add_item(struct clean_result *result, const char *word, uint64_t kib, const char *what)
{
	struct clean_item item = { .bytes = kib * 1024 };

	while (item.kind < CLEAN_KINDS && strcmp(kind_words[item.kind], word) != 0)
		item.kind++;
	if (item.kind == CLEAN_KINDS)
		return;
	item.what = xstrdup(what);
	result->items = xrealloc(result->items, result->count + 1, sizeof(*result->items));
	result->items[result->count++] = item;
	result->bytes += item.bytes;
	result->busy |= item.kind == CLEAN_BUSY;
}

static int clean_read_answer(const struct host *host, char *text, struct clean_result *out,
			     struct error *err)
{
	bool whole = false;

	while (*text) {
		size_t length = strcspn(text, "\n");
		unsigned long long kib;
		char word[16];
		int skip = 0;

		if (text[length])
			text[length++] = '\0';
		if (sscanf(text, "%15s %llu %n", word, &kib, &skip) == 2 && skip > 0) {
			add_item(out, word, kib, text + skip);
			whole = strcmp(word, "end") == 0;
		}
		text += length;
	}
	return whole ? 0 : error_set(err, "%s: incomplete answer", host->name);
}

static int ask_remote(const struct host *host, const struct buf *text, struct buf *answer,
		      struct error *err)
{
	struct ssh_command command = { .marker = marker,
				       .input = text->data,
				       .input_length = text->length,
				       .timeout_s = ANSWER_S };
	struct ssh *ssh;
	int status;

	if (ssh_connect(&ssh, host, err) < 0)
		return -1;
	status = ssh_run(ssh, &command, answer, err);
	ssh_close(ssh);
	return status;
}

static int ask_here(const struct buf *text, struct buf *answer, struct error *err)
{
	char shell[] = "/bin/sh", flag[] = "-c";
	char *argv[] = { shell, flag, text->data, NULL };

	return process_run(argv, ANSWER_S, answer, err) < 0 ? error_prefix(err, "local") : 0;
}

int clean_host(const struct host *host, const struct clean_order *order, struct clean_result *out,
	       struct error *err)
{
	struct buf text = { 0 }, answer = { 0 };
	int status;

	*out = (struct clean_result){ 0 };
	host_cache_script(host, "c", &text);
	buf_addf(&text, "dry=%d force=%d\n%s", order->dry, order->force, script);
	status =
		host->local ? ask_here(&text, &answer, err) : ask_remote(host, &text, &answer, err);
	if (status == 0) {
		buf_add(&answer, "", 0);
		status = clean_read_answer(host, answer.data, out, err);
	}
	buf_release(&text);
	buf_release(&answer);
	return status;
}

void clean_result_release(struct clean_result *result)
{
	for (size_t i = 0; i < result->count; i++)
		free(result->items[i].what);
	free(result->items);
	*result = (struct clean_result){ 0 };
}
