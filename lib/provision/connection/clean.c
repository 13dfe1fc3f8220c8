/* Finds and removes the files and processes that runs left on a host. */
#include "lib/provision/connection/clean.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/line.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/control.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/workdir.h"
#include "lib/rundir/layout.h"
#include "lib/ssh/ssh.h"
#include "lib/system/child.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"

enum { REPLY_S = 120 };

static const char marker[] = "dstrain-clean";

/*
 * The script for a host has three parts. The variables `dry` and `force` (0 or 1), `lease_s` and
 * `c`, the cache, are set before it. It prints a line for each item: kind, KiB, name.
 *
 * The first part finds the users of the cache. sshd starts a worker in a session of its own; if the
 * session's leader is gone or a child of init, the connection is gone, and so is the run, unless
 * the worker waits for another orchestrator. Workers on other hosts show only through their leases,
 * whose age is measured by the file server's clock.
 */
static const char find_users[] =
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
	"[ \"$(tr '\\000' '\\n' <$d/cmdline | sed -n 2p)\" = orphan ] &&\n"
	"kind=orphan busy=1\n"
	"grep -qsxzE 'keeper|coordinator' $d/cmdline && kind=busy busy=1\n"
	"[ $force = 1 ] && kind=worker\n"
	"echo $kind 0 \"pid $p ($(cat $d/comm))$(from $p)\"\n"
	"done\n"
	"here=\"$(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/pid) $(uname "
	"-n)\"\n"
	"for f in \"$c\"/leases/*.lease" LOCK_RECORD "; do\n"
	"[ $force = 0 ] && { read -r p began where <\"$f\"; } 2>/dev/null || continue\n"
	"if [ \"$where\" = \"$here\" ]; then\n"
	"[ $dry = 1 ] || { look $p && [ $start = $began ]; } || rm -f \"$f\"\n"
	"continue\n"
	"fi\n"
	"now=$(touch \"$f.$$\" && stat -c %Y \"$f.$$\") 2>/dev/null || now=$(date +%s)\n"
	"rm -f \"$f.$$\"\n"
	"renewed=$(stat -c %Y \"$f\" 2>/dev/null) && [ $((now - renewed)) -lt $lease_s ] || "
	"continue\n"
	"echo lease 0 \"pid $p on host '${where##* }'\"\n"
	"busy=1\n"
	"done\n"
	"[ \"$busy\" ] && [ $force = 0 ] && { echo end 0 end; exit 0; }\n";

/*
 * The second part defines which files in the cache are dstrain's: only those with the names that it
 * writes. `each DIR RULE` applies a rule to every entry, whose path is `f` and whose name is `n`;
 * an entry that the rule rejects is kept. A directory is removed only once it is empty.
 */
static const char cache_rules[] =
	"size() { set -- $(du -sk \"$1\" 2>/dev/null); echo ${1:-0}; }\n"
	"item() { echo $1 $(size \"$f\") \"$f\"; }\n"
	"each() ( [ -d \"$1\" ] || exit 1\n"
	"for f in \"$1\"/* \"$1\"/.[!.]* \"$1\"/..?*; do n=${f##*/}\n"
	"[ -e \"$f\" ] || [ -L \"$f\" ] || continue\n"
	"$2 || { [ ! -e \"$f\" ] && [ ! -L \"$f\" ]; } || item kept\n"
	"done\n"
	"[ $dry = 1 ] || rmdir \"$1\" 2>/dev/null; exit 0 )\n"
	"drop() { [ -f \"$f\" ] && [ ! -L \"$f\" ] || return 1\n"
	"[ ! \"$1\" ] || item $1\n"
	"[ $dry = 1 ] || rm -f \"$f\" || echo failed 0 \"$f\"; }\n"
	"is_build() { is_hex \"$n\" 8 && [ -d \"$f\" ] && [ ! -L \"$f\" ]; }\n"
	"is_copy() { case ${n%$2} in $1) ;; $1.*[!0-9a-f.-]*) false ;; $1.*) ;; *) false ;; esac; "
	"}\n"
	"in_bin() { is_build && item program && each \"$f\" in_build; }\n"
	"in_build() { is_copy dstrain .gz && drop; }\n"
	"in_data() { case $n in\n"
	"derived-*) n=${n#*-}; n=${n%.seal}; is_hex \"${n%.part}\" 64 && drop data ;;\n"
	"unpacked-*) is_hex \"$(echo \"${n#*-}\" | sed \"s/-//g; s/.half//\")\" 34 && drop data "
	";;\n"
	"*) is_hex \"${n%%.*}\" 64 && is_copy \"${n%%.*}\" .part && drop data ;; esac; }\n"
	"in_inputs() { is_work \"$f\" inputs && item data && { [ $dry = 1 ] ||\n"
	"remove_work \"$f\" inputs || [ ! -d \"$f\" ] || echo failed 0 \"$f\"; }; }\n"
	"in_origins() { is_hex \"${n%.*}\" 64 && each \"$f\" false; }\n"
	"in_digests() { n=${n%" FILE_TEMPORARY "}\n"
	"case $n in *-*) is_hex \"${n%-*}${n##*-}\" 2 && drop ;; *) false ;; esac; }\n"
	"in_links() { is_hex \"${n%" FILE_TEMPORARY "}\" 16 && drop; }\n"
	"in_leases() { case $n in *.lease | *.lease" LOCK_RECORD "*) drop ;; *) false ;; esac; }\n"
	"in_python() { is_build && each \"$f\" in_module; }\n"
	"in_module() { case $n in\n"
	"__pycache__ | startup | dstrain | _attach | _ddp | _files | _group | _torch)\n"
	"[ ! -L \"$f\" ] && each \"$f\" in_module ;;\n"
	"*) case ${n#*.} in py | py.[0-9]*-[0-9]* | *.pyc) is_module && drop ;;\n"
	"*) false ;; esac ;; esac; }\n"
	"is_module() { case ${n%%.*} in dstrain | sitecustomize | __init__ | __main__ |\\\n"
	"_[a-z]*) ;; *) case ${f#\"$c\"} in */dstrain/_[a-z]*/*) ;;\n"
	"*) false ;; esac ;; esac; }\n"
	"discard() { item $1\n"
	"[ $dry = 1 ] || remove_work \"$f\" $2 || [ ! -d \"$f\" ] || echo failed 0 \"$f\"; }\n"
	"is_unsaved() { is_work \"$1\" saved && [ ! -e \"$1/collected\" ]; }\n"
	"is_needed() { for s in \"$c/saved/$n\".*; do is_unsaved \"$s\" && return; done\n"
	"[ -e \"$f/" WORKDIR_UNATTENDED "\" ] ||\n"
	"grep -qsF \"\\\"$n\\\"\" \"$c\"/runs/*/" RUNDIR_UNATTENDED "; }\n"
	"in_work() { case $n in *.lock) is_hex \"${n%.lock}\" 16; return ;; esac\n"
	"is_work \"$f\" || return 1\n"
	"if [ $force = 0 ] && is_needed; then item needed; else discard snapshot; fi; }\n"
	"in_saved() { is_work \"$f\" saved || return 1\n"
	"[ $force = 0 ] && is_unsaved \"$f\" && item needed || discard backup saved; }\n"
	"work_lock() { case $n in *.lock) is_hex \"${n%.lock}\" 16 && [ ! -d \"${f%.lock}\" ] &&\n"
	"drop ;; esac; return 0; }\n"
	"is_used() { [ $force = 0 ] && { grep -qsF \"$f/\" /proc/[0-9]*/environ ||\n"
	"grep -qsF \"$f:\" /proc/[0-9]*/environ || is_held \"$f.lock\"; }; }\n"
	"is_held() { [ -f \"$1\" ] && command -v flock >/dev/null && ! flock -n \"$1\" true; }\n"
	"in_environments() { case $n in *.lock) is_hex \"${n%.lock}\" 16; return ;; esac\n"
	"is_work \"$f\" environment || return 1\n"
	"is_used && { item used; return 0; }\n"
	"item environment; [ $dry = 1 ] ||\n"
	"{ rm -f \"$f/complete.json\" && remove_work \"$f\" environment; } ||\n"
	"[ ! -d \"$f\" ] || echo failed 0 \"$f\"; }\n"
	"in_runs() { is_work \"$f\" run || return 1\n"
	"[ $force = 1 ] || { echo uncollected 0 \"$(head -n 1 \"$f/.dstrain-name\")\"; return 0; "
	"}\n"
	"discard run run; }\n"
	"in_cache() { case $n in\n"
	"bin | data | origins | digests | links | leases | python | runs) each \"$f\" in_$n ;;\n"
	"inputs | saved) each \"$f\" in_$n ;;\n"
	"times) each \"$f\" in_links ;;\n"
	"paths.lock) is_held \"$f\" || drop ;;\n"
	"work | environments) each \"$f\" in_$n && { each \"$f\" work_lock || :; } ;;\n"
	"*) false ;; esac; }\n";

/* The third part removes. A process is killed only if it still executes our file and has the same
 * start time. */
static const char remove_all[] =
	"if [ $dry = 0 ]; then\n"
	"for k in $kill; do p=${k%:*}\n"
	"ours $p && look $p && [ $start = ${k#*:} ] && kill -9 $p\n"
	"done\n"
	"for k in $kill; do n=0\n"
	"while ours ${k%:*} && [ $n -lt 5 ]; do sleep 1; n=$((n + 1)); done\n"
	"done\n"
	"fi\n"
	"each \"$c\" in_cache\n"
	"for r in \"$XDG_RUNTIME_DIR/dstrain\" /run/user/$u/dstrain /tmp/dstrain-$u; do\n"
	"[ -d \"$r\" ] && [ ! -L \"$r\" ] && [ -O \"$r\" ] || continue\n"
	"for f in \"$r\"/*; do\n"
	"[ -S \"$f\" ] && ! grep -qF \" $f\" /proc/net/unix || continue\n"
	"echo socket 0 \"$f\"\n"
	"[ $dry = 1 ] || rm -f \"$f\"\n"
	"done\n"
	"[ $dry = 1 ] || rmdir \"$r\" 2>/dev/null\n"
	"done\n"
	"for f in \"${DSTRAIN_SLOTS:-" CONTROL_SLOTS_DIR "}\"/*; do n=${f##*/}\n"
	"case $n in gpu-*) ;; *[!0-9]*) continue ;; esac\n"
	"[ -f \"$f\" ] && [ ! -L \"$f\" ] && [ ! -L \"${f%/*}\" ] && [ -O \"$f\" ] || continue\n"
	"{ flock -n 9 && echo slot 0 \"$f\" && { [ $dry = 1 ] || rm -f \"$f\"; }; } 9<\"$f\"\n"
	"done 2>/dev/null\n"
	"[ $dry = 1 ] || [ \"$DSTRAIN_SLOTS\" ] || rmdir " CONTROL_SLOTS_DIR " 2>/dev/null\n"
	"echo end 0 end\n";

static const char *const kind_words[CLEAN_KINDS] = {
	[CLEAN_PROGRAM] = "program", [CLEAN_DATA] = "data",
	[CLEAN_SOCKET] = "socket",   [CLEAN_WORKER] = "worker",
	[CLEAN_BUSY] = "busy",	     [CLEAN_SNAPSHOT] = "snapshot",
	[CLEAN_ORPHAN] = "orphan",   [CLEAN_LEASE] = "lease",
	[CLEAN_KEPT] = "kept",	     [CLEAN_ENVIRONMENT] = "environment",
	[CLEAN_IN_USE] = "used",     [CLEAN_SLOT] = "slot",
	[CLEAN_RUN] = "run",	     [CLEAN_UNCOLLECTED] = "uncollected",
	[CLEAN_BACKUP] = "backup",   [CLEAN_NEEDED] = "needed",
};

static void add_item(struct clean_result *result, const char *word, uint64_t kib, const char *what)
{
	struct clean_item item = { .bytes = kib * 1024 };

	while (item.kind < CLEAN_KINDS && strcmp(kind_words[item.kind], word) != 0)
		item.kind++;
	if (item.kind == CLEAN_KINDS)
		return;
	item.what = xstrdup(what);
	ARRAY_APPEND(result->items, result->count, item);
	if (item.kind != CLEAN_KEPT && item.kind != CLEAN_IN_USE && item.kind != CLEAN_NEEDED)
		result->bytes += item.bytes;
	result->busy |=
		item.kind == CLEAN_BUSY || item.kind == CLEAN_ORPHAN || item.kind == CLEAN_LEASE;
}

static int clean_read_reply(const struct host *host, char *text, struct clean_result *out,
			    struct error *err)
{
	bool whole = false;

	for (char *line; (line = line_cut(&text));) {
		unsigned long long kib;
		char word[16];
		int skip = 0;

		if (sscanf(line, "%15s %llu %n", word, &kib, &skip) == 2 && skip > 0) {
			if (strcmp(word, "failed") == 0)
				return error_set(err,
						 "%s: cannot remove '%s'; check its permissions",
						 host->name, line + skip);
			add_item(out, word, kib, line + skip);
			whole = strcmp(word, "end") == 0;
		}
	}
	return whole ? 0
		     : error_set(err, "%s: incomplete reply from the cleanup script", host->name);
}

static int ask_remote(const struct host *host, const struct buf *text, struct buf *reply,
		      struct error *err)
{
	struct ssh_command command = { .marker = marker, .input = text, .timeout_s = REPLY_S };
	struct ssh *ssh;
	int status;

	if (ssh_connect(&ssh, host, err) < 0)
		return -1;
	status = ssh_run(ssh, &command, reply, err);
	ssh_close(ssh);
	return status;
}

static int ask_here(const struct buf *text, struct buf *reply, struct error *err)
{
	char shell[] = "/bin/sh", flag[] = "-c";
	char *argv[] = { shell, flag, text->data, NULL };

	return child_run(argv, REPLY_S, reply, err) < 0 ? error_prefix(err, "local") : 0;
}

int clean_host(const struct host *host, const struct clean_order *order, struct clean_result *out,
	       struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	SCOPED_BUF struct buf reply = { 0 };

	*out = (struct clean_result){ 0 };
	host_cache_script(host, "c", &text);
	buf_addf(&text, "dry=%d force=%d lease_s=%d\n%s%s%s%s", order->dry, order->force,
		 LOCK_LEASE_S, find_users, host_work_script, cache_rules, remove_all);
	if ((host->local ? ask_here(&text, &reply, err) : ask_remote(host, &text, &reply, err)) < 0)
		return -1;
	buf_add(&reply, "", 0);
	return clean_read_reply(host, reply.data, out, err);
}

void clean_result_release(struct clean_result *result)
{
	for (size_t i = 0; i < result->count; i++)
		free(result->items[i].what);
	free(result->items);
	*result = (struct clean_result){ 0 };
}
