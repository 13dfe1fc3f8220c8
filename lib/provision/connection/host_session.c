/* A host's state during a run: its SSH session, cache directory and remote processes. */
#define _DEFAULT_SOURCE /* strsep */
#include "lib/provision/connection/host_session.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/variable.h"
#include "lib/config/words.h"
#include "lib/hosts/hosts_load.h"
#include "lib/protocol/output_files.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/connection/workdir.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_proxy.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"
#include "lib/system/process.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"

#define TIDY_S	 20.0
#define PROMPT_S 1.0
#define END_S	 5.0

/* hosts_options.c allows no quotes in `env`. A relative path is invalid by the XDG specification.
 */
void host_cache_script(const struct host *host, const char *variable, struct buf *script)
{
	static const char name[] = "XDG_CACHE_HOME=";

	for (size_t i = 0; i < host->env_count; i++) {
		if (strncmp(host->env[i], name, strlen(name)) != 0)
			continue;
		if (host->env[i][strlen(name)] != '/')
			log_warn("%s: ignoring %s; the path must be absolute", host->name,
				 host->env[i]);
		buf_addf(script, "export '%s'\n", host->env[i]);
	}
	buf_addf(script,
		 "case $XDG_CACHE_HOME in /*) %s=$XDG_CACHE_HOME/dstrain ;;\n"
		 "*) %s=$HOME/.cache/dstrain ;; esac\n",
		 variable, variable);
}

/*
 * The counterpart of owned_remove for hosts, where dstrain may be missing or unable to run. Copies
 * of earlier releases have a lock file instead of the mark. /proc/self/mountinfo also lists bind
 * mounts, which `rm --one-file-system` would enter.
 */
const char host_work_script[] =
	"is_hex() { case $1 in *[!0-9a-f]*) false ;; *) [ ${#1} -ge $2 ] ;; esac; }\n"
	"is_work() { work_id=${1##*/}; work_id=${work_id%%.*}\n"
	"case ${1##*/} in *.*[!0-9]*) return 1 ;; esac\n"
	"[ -d \"$1\" ] && [ ! -L \"$1\" ] && is_hex \"$work_id\" 16 || return 1\n"
	"[ -f \"$1/" OWNED_MARK "${2:-work}\" ] ||\n"
	"{ [ ! \"$2\" ] && [ -f \"${1%/*}/$work_id.lock\" ]; } || return 1\n"
	"work_path=$(cd -P \"$1\" && pwd) && ! sed 's/\\\\040/ /g' /proc/self/mountinfo |\n"
	"grep -qF -e \" $work_path/\" -e \" $work_path \"; }\n"
	"remove_work() { is_work \"$@\" && rm -rf \"$1\"; }\n";

int host_kill(struct ssh *ssh, const char *variable, const char *spared, double timeout_s,
	      struct error *err)
{
	SCOPED_FREE char *script =
		xasprintf("for f in $(grep -lsxzF \"%s\" /proc/[0-9]*/environ); do "
			  "p=${f#/proc/}; p=${p%%%%/*}; "
			  "case \" %s\" in *\" $p \"*) ;; "
			  "*) kill -9 $p; echo dstrain-killed;; esac; done",
			  variable, spared);
	struct ssh_command command = { .command = script, .timeout_s = timeout_s };
	SCOPED_BUF struct buf output = { 0 };

	if (ssh_run(ssh, &command, &output, err) < 0)
		return -1;
	return strstr(buf_text(&output), "dstrain-killed") != NULL;
}

/* Identifies the workers of a run on this host, also after a resume. It includes the host name,
 * because one machine may be listed under several names. */
static char *rundir_variable(const struct host_session *session)
{
	return xasprintf("DSTRAIN_RUNDIR=%s:%s", session->rundir, session->host->name);
}

void host_session_kill_earlier(const struct host_session *session)
{
	SCOPED_FREE char *variable = rundir_variable(session);
	struct error err;

	if (host_kill(session->ssh, variable, "", END_S, &err) < 0)
		log_debug("%s", err.text);
}

void host_session_release(struct host_session *session)
{
	process_release(&session->shell);
	ssh_close(session->ssh);
	free(session->cache_dir);
	free(session->binary);
	free(session->address);
	json_free(session->environment);
}

/* True if the host's own keys or its environment set a variable of the run or of the host's `env`.
 * A remote shell extends the value instead. */
static bool is_replaced(const struct host_session *session, const char *variable)
{
	const struct host *host = session->host;
	SCOPED_FREE char *name = xstrndup(variable, strcspn(variable, "="));
	bool activates = host->local && json_get(json_get(session->environment, "variables"), name);

	return activates || (host->python && strncmp(variable, "DSTRAIN_PYTHON=", 15) == 0) ||
	       (host->gpus && strncmp(variable, "CUDA_VISIBLE_DEVICES=", 21) == 0);
}

static char *owner_variable(const struct owner *owner)
{
	struct buf text = { 0 };

	buf_addf(&text, "%s=", OWNER_VARIABLE);
	owner_print(owner, &text);
	return buf_take(&text);
}

/* Adds a variable of the user's, unless an earlier one has its name. */
static void add_given(const struct host_session *session, struct opt_texts *all,
		      const char *variable)
{
	if (!is_replaced(session, variable) &&
	    variable_find(all->values, all->count, variable) == all->count)
		words_take(all, xstrdup(variable));
}

/* Adds the host's variables as "NAME=value"; `home` is its home directory. Returns the number of
 * those from the user, which come first, and which a shell must not expand. */
static size_t add_variables(struct opt_texts *all, const struct host_session *session,
			    const char *home)
{
	const struct host *host = session->host;
	const char *python = host->python, *mark = host->local ? NULL : session->mark;
	const struct json *activation = json_get(session->environment, "variables");
	size_t given;

	for (size_t i = 0; i < session->variables.count; i++)
		add_given(session, all, session->variables.values[i]);
	for (size_t i = 0; i < host->env_count; i++)
		add_given(session, all, host->env[i]);
	given = all->count;
	if (host->gpus) /* the numbers are those of nvidia-smi */
		add_given(session, all, "CUDA_DEVICE_ORDER=PCI_BUS_ID");
	for (size_t i = 0; i < json_size(activation); i++)
		words_add(all, "%s=%s", json_key_at(activation, i),
			  json_text(json_at(activation, i)));
	if (python && python[0] == '~')
		words_add(all, "DSTRAIN_PYTHON=%s%s", home, python + 1);
	else if (python)
		words_add(all, "DSTRAIN_PYTHON=%s", python);
	if (host->gpus)
		words_add(all, "CUDA_VISIBLE_DEVICES=%s", host->gpus);
	if (host->owner.given)
		words_take(all, owner_variable(&host->owner));
	words_add(all, "DSTRAIN_RUN=%s", mark ? mark : "");
	if (session->rundir)
		words_take(all, rundir_variable(session));
	return given;
}

/* `command` has up to two arguments; NULL starts a shell instead of dstrain. */
static int start_local(const struct host_session *session, const char *command, struct process *out,
		       struct error *err)
{
	char program[] = "/proc/self/exe", shell[] = "/bin/sh";
	SCOPED_FREE char *word = command ? xstrdup(command) : NULL, *home = path_expand("~");
	char *rest = word;
	char *argv[] = { command ? program : shell, strsep(&rest, " "), rest, NULL };
	SCOPED(opt_texts_release) struct opt_texts variables = { 0 };

	add_variables(&variables, session, home);
	return process_start(out, argv, variables.values, err);
}

/* Keeps the command on one line. shell_add_word would pass some values to printf(1), which need not
 * be built in. */
static void add_export(struct buf *line, const char *variable)
{
	if (strchr(variable, '\n'))
		buf_addf(line, "dstrain_n=$(echo; echo .); ");
	buf_addf(line, "export '");
	for (; *variable; variable++)
		if (*variable == '\n')
			buf_addf(line, "'\"${dstrain_n%%.}\"'");
		else
			buf_addf(line, *variable == '\'' ? "'\\%c'" : "%c", *variable);
	buf_addf(line, "'; ");
}

/* Command for the remote /bin/sh. hosts_entry.c allows no quotes in `python`. */
static char *remote_command(const struct host_session *session, const char *command)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789"
				      "ABCDEFGHIJKLMNOPQRSTUVWXYZ_.,";
	/* Settings of this environment that apply to all hosts. */
	static const char *const passed[] = { "DSTRAIN_ISA",	  "DSTRAIN_OPENBLAS",
					      "DSTRAIN_NCCL",	  "DSTRAIN_NCCL_TIMEOUT",
					      "NCCL_DEBUG",	  "NCCL_DEBUG_SUBSYS",
					      "NCCL_P2P_DISABLE", "DSTRAIN_GPU_TIMEOUT" };
	SCOPED(opt_texts_release) struct opt_texts variables = { 0 };
	size_t given = add_variables(&variables, session, "$HOME");
	struct buf text = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(passed); i++) {
		const char *value = getenv(passed[i]);

		if (value && strspn(value, letters) == strlen(value))
			buf_addf(&text, "export %s=%s; ", passed[i], value);
	}
	for (size_t i = 0; i < variables.count; i++)
		if (i < given)
			add_export(&text, variables.values[i]);
		else
			buf_addf(&text, "export \"%s\"; ", variables.values[i]);
	if (command)
		buf_addf(&text, "exec \"%s\" %s", session->binary, command);
	else
		buf_addf(&text, "exec /bin/sh");
	return buf_take(&text);
}

/* Passes a command to a shell that reads one line. Returns false if the shell has exited. */
static bool send_command(const struct process *shell, const char *remote, double timeout_s)
{
	SCOPED_FREE char *line = xasprintf("%s\n", remote);
	struct pollfd room = { .fd = shell->in, .events = POLLOUT };
	double deadline = clock_now() + timeout_s;

	for (const char *rest = line; *rest;) {
		ssize_t sent = send(shell->in, rest, strlen(rest), MSG_NOSIGNAL);

		if (sent >= 0)
			rest += sent;
		else if ((errno != EAGAIN && errno != EINTR) ||
			 poll(&room, 1, clock_poll_ms(deadline)) == 0)
			return false;
	}
	return true;
}

/* Passes the command to the waiting remote shell. False if there is none, or it has exited. */
static bool use_shell(struct host_session *session, const char *remote, struct process *out)
{
	struct process *shell = &session->shell;
	bool used = shell->ops && clock_now() <= session->shell_until &&
		    send_command(shell, remote, session->host->connect_timeout_s);

	if (used)
		*out = *shell;
	else
		process_release(shell);
	*shell = (struct process){ 0 };
	return used;
}

/* Other users of both machines can read a command in `ps`. With the user's variables, it therefore
 * travels through stdin, which costs a round trip. */
static int start_remote(const struct host_session *session, const char *remote, struct process *out,
			struct error *err)
{
	const struct host *host = session->host;

	if (session->variables.count + host->env_count == 0)
		return ssh_start(session->ssh, remote, out, err);
	if (ssh_start(session->ssh, "IFS= read -r dstrain_l && eval \"$dstrain_l\"", out, err) < 0)
		return -1;
	/* If the shell has exited, the caller reports that with its stderr. */
	if (!send_command(out, remote, host->connect_timeout_s))
		shutdown(out->in, SHUT_WR);
	return 0;
}

/* Notices an unreachable host within seconds, without a further connection to a reachable one. */
static int start_outlasting(const struct host_session *session, const char *command,
			    struct process *out, struct error *err)
{
	const struct host *host = session->host;
	size_t loan = variable_find(host->env, host->env_count, HOSTS_LOAN);
	SCOPED_FREE char *remote = loan < host->env_count
					   ? xasprintf("export \"%s\"; exec \"%s\" %s",
						       host->env[loan], session->binary, command)
					   : xasprintf("exec \"%s\" %s", session->binary, command);

	if (ssh_start_until(session->ssh, remote, clock_now() + PROMPT_S, out, err) == 0)
		return 0;
	if (!ssh_is_reachable(session->ssh) && !ssh_is_reachable(session->ssh))
		return error_set(err, "the host is unreachable");
	return ssh_start_until(session->ssh, remote, clock_now() + TIDY_S, out, err);
}

int host_session_start(struct host_session *session, const char *command, struct process *out,
		       struct error *err)
{
	SCOPED_FREE char *remote = NULL;

	if (session->host->local)
		return start_local(session, command, out, err);
	if (!ssh_has_shell(session->ssh))
		return ssh_start_service(session->ssh, command, out, err);
	if (session->outlasts_stop)
		return start_outlasting(session, command, out, err);
	remote = remote_command(session, command);
	return use_shell(session, remote, out) ? 0 : start_remote(session, remote, out, err);
}

bool host_session_borrow_shell(struct host_session *session, const char *command,
			       struct process *out)
{
	SCOPED_FREE char *remote = NULL, *line = NULL;

	if (!session->shell.ops)
		return false;
	remote = remote_command(session, command);
	line = xasprintf("(%s) && echo '{}' && %s", remote, SHELL_AWAIT_COMMAND);
	return use_shell(session, line, out);
}

void host_session_return_shell(struct host_session *session, struct process *shell)
{
	session->shell = *shell;
	session->shell_until = clock_now() + SHELL_FRESH_S;
	*shell = (struct process){ 0 };
}

const char *host_session_network(const struct host_session *session)
{
	return session->host->network ? session->host->network : session->network;
}

int host_session_shell(const struct host_session *session, struct process *out, struct error *err)
{
	SCOPED_FREE char *remote = session->host->local ? NULL : remote_command(session, NULL);

	return remote ? start_remote(session, remote, out, err)
		      : start_local(session, NULL, out, err);
}

struct tidying {
	const struct host_sessions *sessions;
	const struct workdir *workdir;
	struct buf *kept; /* [count]: number of new files, or empty */
};

/* Defines the shell function `skipped`, which prints what a collection misses although it may be a
 * result. Hugging Face's cache has no regular files with the names of models. */
static void add_skipped(struct buf *script)
{
	buf_addf(script,
		 "skipped() { cd \"$d\" && find . -type d ! -perm -500 -o -type f \\( "
		 "-path './.dstrain-old/*' -o ! -path '*/torch/hub/*' "
		 "! -path './" SNAPSHOT_SAVED "/*' ! -path './" SNAPSHOT_OUTSIDE "/*/.cache/*' "
		 "\\( -path '*/.*cache/*' -o -path '*/models--*' \\) \\(");
	for (size_t i = 0; output_models[i]; i++)
		buf_addf(script, "%s -name '%s'", i ? " -o" : "", output_models[i]);
	buf_addf(script, " \\) \\); }\n");
}

/* Compiled modules of Python are no results. Hosts with a common home directory may do this at the
 * same time: the lock goes last, and without it nothing is removed. -cnewer also finds
 * files that were moved or unpacked there with old times; BusyBox lacks it. Inputs have 2 links. */
static int tidy_one(void *arg, size_t i, struct error *err)
{
	struct tidying *tidying = arg;
	const struct host_session *session = &tidying->sessions->entries[i];
	struct ssh_command command = { .marker = "dstrain-tidy", .timeout_s = TIDY_S };
	SCOPED_BUF struct buf script = { 0 };
	SCOPED_FREE char *path = NULL;

	if (!session->ssh || !ssh_is_reachable(session->ssh))
		return 0;
	path = workdir_path(session->cache_dir, tidying->workdir->id);
	add_skipped(&script);
	buf_addf(&script,
		 "echo dstrain-tidy\n%s"
		 "d=\"%s\"\n"
		 "n=$(($(skipped 2>/dev/null | wc -l)))\n"
		 "if %s && [ -d \"$d\" ]; then\n"
		 "[ -e \"$d.lock\" ] || exit 0\n"
		 "new() { find \"$d\" ! -type d $1 \"$d.lock\" ! -name \"*.pyc\" ! -name "
		 "\".dstrain-*\"; }\n"
		 "n=$({ new '! -links 2 -cnewer' && new '-links 2 -newer' || new -newer ||\n"
		 "echo; } 2>/dev/null | wc -l)\n"
		 "fi\n"
		 "if [ $n -gt 0 ]; then echo $n; exit 0; fi\n"
		 "for f in \"$d\" \"$d\".*; do remove_work \"$f\"; done\n"
		 "[ -d \"$d\" ] || rm -f \"$d.lock\"\n",
		 host_work_script, path, session->is_collected ? "false" : "true");
	command.input = &script;
	if (ssh_run(session->ssh, &command, &tidying->kept[i], err) < 0)
		return -1;
	if (tidying->kept[i].length == 0)
		workdir_record(tidying->workdir, session->host->name, "");
	return 0;
}

/* `files` is a line with their number. */
static void log_kept(const struct host_session *session, const struct workdir *workdir,
		     const char *files)
{
	SCOPED_FREE char *path = workdir_path(session->cache_dir, workdir->id);

	log_info(
		"%s: the program left %.*s new file%s in '%s' (kept until you run `dstrain clean`)",
		session->host->name, (int)strspn(files, "0123456789"), files,
		strcmp(files, "1\n") == 0 ? "" : "s", path);
}

void host_sessions_tidy(const struct host_sessions *sessions, const struct workdir *workdir,
			size_t width)
{
	size_t count = sessions->count;
	struct tidying tidying = { .sessions = sessions,
				   .workdir = workdir,
				   .kept = xcalloc(count, sizeof(*tidying.kept)) };
	SCOPED_FREE int *status = xcalloc(count, sizeof(*status));
	SCOPED_FREE struct error *errors = xcalloc(count, sizeof(*errors));
	bool left = false;

	fanout(count, width, tidy_one, &tidying, status, errors, NULL);
	for (size_t i = 0; i < count; i++) {
		const struct host_session *session = &sessions->entries[i];
		const char *files = buf_text(&tidying.kept[i]);

		if (status[i] < 0)
			log_debug("%s", errors[i].text);
		else if (files[0])
			log_kept(session, workdir, files);
		left |= status[i] == 0 && files[0];
		buf_release(&tidying.kept[i]);
	}
	if (left && !workdir->has_outputs)
		log_info("to have such files copied to this machine, name them in the recipe key "
			 "outputs, as in --set outputs=out/");
	free(tidying.kept);
}

static void addresses_resolve_one(void *arg, size_t i)
{
	struct host_session *session = (struct host_session *)arg + i;

	if (session->ssh && !session->address && !stop_signal())
		session->address = ssh_server_address(session->ssh);
}

void addresses_resolve(struct host_sessions *sessions, size_t width)
{
	if (sessions->count > 1)
		fanout_each(sessions->count, width, addresses_resolve_one, sessions->entries);
}

const char *addresses_dialled(const struct host_sessions *sessions, size_t i)
{
	const char *address = sessions->entries[i].address;

	return address && !sock_is_loopback(address) ? address : ""; /* else a tunnel */
}

const char *addresses_towards(const struct host_sessions *sessions, size_t i)
{
	for (size_t k = 0; sessions->entries[i].host->local && k < sessions->count; k++)
		if (addresses_dialled(sessions, k)[0])
			return addresses_dialled(sessions, k);
	return "";
}

void host_sessions_move(struct host_sessions *from, struct host_session *out)
{
	for (size_t i = 0; i < from->count; i++) {
		struct host_session *session = &from->entries[i];
		const struct host *host = out->host;

		if (!session->ssh || strcmp(session->host->name, host->name) != 0)
			continue;
		*out = *session;
		out->host = host;
		*session = (struct host_session){ .host = session->host };
		return;
	}
}

void host_sessions_release(struct host_sessions *sessions)
{
	for (size_t i = 0; i < sessions->count; i++)
		host_session_release(&sessions->entries[i]);
	free(sessions->entries);
	*sessions = (struct host_sessions){ 0 };
}
