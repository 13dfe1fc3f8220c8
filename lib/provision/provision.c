/* Prepares hosts for a run: connects, queries what each host has, and uploads the rest. */
#include "lib/provision/provision.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/line.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/environment_hosts.h"
#include "lib/provision/upload/provision_program.h"
#include "lib/provision/upload/upload.h"
#include "lib/provision/upload/upload_sources.h"
#include "lib/ssh/ssh.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

enum { QUERY_S = 30, REMOVE_S = 10 };
enum { NAMES_BYTES = 32 << 10 }; /* in the arguments of one command */

static const char marker[] = "dstrain-cache", ready[] = "ready";

/* Files that indicate an NVIDIA GPU on a PC, a Jetson and WSL 2, whose /dev/dxg may be any GPU. */
#define GPU_FILES "/dev/nvidiactl /dev/nvhost-gpu /usr/lib/wsl/lib/libcuda.so.1"

/* Prints the limits that limit_memory reads, without starting a program. */
static const char memory_script[] =
	"{ read -r dstrain_l </proc/meminfo && echo $dstrain_l\n"
	"printf 'ulimit '; ulimit -v || echo; printf 'ulimit '; ulimit -d || echo\n"
	"while IFS=: read -r dstrain_l dstrain_f dstrain_g; do case $dstrain_f in\n"
	"'') dstrain_l= dstrain_f=memory.max ;;\n"
	"memory) dstrain_l=/memory dstrain_f=memory.limit_in_bytes ;;\n"
	"*) continue ;; esac\n"
	"while :; do read -r dstrain_m <\"/sys/fs/cgroup$dstrain_l$dstrain_g/$dstrain_f\" &&\n"
	"echo cgroup $dstrain_m\n"
	"case $dstrain_g in */*) dstrain_g=${dstrain_g%/*} ;; *) break ;; esac; done\n"
	"done </proc/self/cgroup; } 2>/dev/null\n";

/* Compares the times of the `inputs`, or the sizes of the other files, many in each test. */
static void ask_files(const struct provision_files *files, bool inputs, struct buf *script)
{
	for (size_t i = 1; i < files->count;) {
		SCOPED_BUF struct buf names = { 0 }, values = { 0 };

		for (; i < files->count && names.length < NAMES_BYTES; i++) {
			const struct provision_file *file = &files->entries[i];

			if ((file->input != NULL) != inputs)
				continue;
			buf_addf(&names, " %s", file->digest);
			buf_addf(&values, " %lld",
				 inputs ? snapshot_time(file->digest) : (long long)file->bytes);
		}
		if (names.length)
			buf_addf(script,
				 "[ \"$(echo $(cd \"$dstrain_c/data\" && stat -Lc %%%c%s "
				 "2>/dev/null))\" = '%s' ] &&\n",
				 inputs ? 'Y' : 's', names.data, values.data + 1);
	}
}

/*
 * Script that prints the machine, its glibc, the directory, the program that it needs, and what is
 * missing, in one round trip. Where all is there, it starts few programs: with many hosts on few
 * CPUs they are a good part of a start. Then it waits for a command, which gets its
 * environment as it was, hence the names of variables. The braces keep a truncated script from
 * running.
 */
static void write_query(const struct host *host, const struct provision_files *files,
			struct buf *script)
{
	buf_addf(script, "{\n");
	host_cache_script(host, "dstrain_c", script);
	buf_addf(script, "echo %s\n", marker);
	provision_programs_ask(files->programs, script);
	buf_addf(script,
		 "printf '%%s\\n' \"$dstrain_c\" \"$dstrain_p\"\n"
		 "for dstrain_l in " GPU_FILES "; do [ -e $dstrain_l ] && echo gpu; done\n"
		 "[ \"$dstrain_p\" ] || { echo end; exit 0; }\n"
		 "{ [ -d \"$dstrain_c/bin/$dstrain_p\" ] && [ -d \"$dstrain_c/data\" ]; } ||\n"
		 "(umask 077; mkdir -p \"$dstrain_c/bin/$dstrain_p\" \"$dstrain_c/data\") || {\n"
		 "echo 'make it writable, or " CACHE_ADVICE "' >&2\n"
		 "exit 1\n"
		 "}\n"
		 "command -v gzip >/dev/null && echo gzip\n"
		 "command -v openssl >/dev/null && echo openssl\n"
		 "have() { [ -f \"$dstrain_c/$1\" ] && [ $(wc -c <\"$dstrain_c/$1\") -eq $2 ]; }\n"
		 "have bin/$dstrain_p/dstrain $dstrain_b || { echo lacks program; dstrain_p=; }\n");
	buf_addf(script, "%s", memory_script);
	if (files->workdir.id[0]) {
		SCOPED_FREE char *path = workdir_path("$dstrain_c", files->workdir.id);

		buf_addf(script, "[ -d \"%s\" ] && echo workdir\n", path);
	}
	ask_files(files, true, script);
	ask_files(files, false, script);
	buf_addf(script,
		 "true || echo lacks data\n"
		 "[ \"$dstrain_p\" ] || { echo end; exit 0; }\n"
		 "echo %s\n"
		 "%s\n"
		 "exit\n"
		 "}\n",
		 ready, SHELL_AWAIT_COMMAND);
}

static int check_directory(const struct host *host, const char *path, struct error *err)
{
	if (path[0] == '/' && !strpbrk(path, "'\"\\!`$"))
		return 0;
	return error_set(err,
			 "%s: cache directory '%s' must be an absolute path without special "
			 "characters; " CACHE_ADVICE,
			 host->name, path);
}

/* Before anything is sent: a static program cannot use the GPUs that the recipe asks for. */
static int check_gpus(const struct host *host, const struct provision_files *files,
		      const struct provision_reply *reply, struct error *err)
{
	struct error why;

	provision_programs_explain_static(files->programs, host, reply, &why);
	if (files->needs_gpus) {
		*err = why;
		return -1;
	}
	log_warn("%s", why.text);
	return 0;
}

/* Lowers *limit if the line is `key` followed by a number of `unit` bytes. */
static void read_limit(uint64_t *limit, const char *line, const char *key, uint64_t unit)
{
	struct error ignored; /* "max", "unlimited" */
	uint64_t units;
	SCOPED_FREE char *number = NULL;

	if (strncmp(line, key, strlen(key)) != 0)
		return;
	number = xstrndup(line + strlen(key), strcspn(line + strlen(key), " "));
	if (units_count(&units, number, &ignored) == 0 && (*limit == 0 || units < *limit / unit))
		*limit = units * unit;
}

static int provision_read_reply(struct host_session *session, const struct provision_files *files,
				char *text, struct error *err)
{
	const struct host *host = session->host;
	struct provision_reply reply = { 0 };
	const struct provision_program *program;
	const char *path;
	bool whole = false;
	char *line;

	reply.machine = line_cut(&text);
	reply.glibc = line_cut(&text);
	path = line_cut(&text);
	reply.digest = line_cut(&text);
	if (!reply.digest)
		return error_set(err, "%s: incomplete reply from the setup script", host->name);
	program = provision_programs_chosen(files->programs, host, &reply, err);
	if (!program || check_directory(host, path, err) < 0)
		return -1;
	while ((line = line_cut(&text))) {
		session->lacks_program |= strcmp(line, "lacks program") == 0;
		session->lacks_data |= strcmp(line, "lacks data") == 0;
		session->has_gzip |= strcmp(line, "gzip") == 0;
		session->has_openssl |= strcmp(line, "openssl") == 0;
		session->has_workdir |= strcmp(line, "workdir") == 0;
		session->has_gpus |= strcmp(line, "gpu") == 0;
		read_limit(&session->memory_bytes, line, "MemTotal: ", 1024);
		read_limit(&session->memory_bytes, line, "cgroup ", 1);
		read_limit(&session->process_bytes, line, "ulimit ", 1024);
		whole = strcmp(line, "end") == 0 || strcmp(line, ready) == 0;
	}
	if (!whole)
		return error_set(err, "%s: incomplete reply from the setup script", host->name);
	if (session->has_gpus && files->uses_gpus &&
	    !provision_program_loads(files->programs, program) &&
	    check_gpus(host, files, &reply, err) < 0)
		return -1;
	session->program = program;
	session->cache_dir = xstrdup(path);
	session->binary = xasprintf("%s/bin/%s/dstrain", path, program->digest);
	return 0;
}

/* Queries a connected host for its cache directory (${XDG_CACHE_HOME:-~/.cache}/dstrain), the
 * binary that it can run, and whether it has bin/DIGEST/dstrain and every data/DIGEST. Fills in the
 * session. Modifies nothing on a host that has no compatible binary. */
static int provision_query(struct host_session *session, const struct provision_files *files,
			   struct error *err)
{
	SCOPED_BUF struct buf script = { 0 };
	SCOPED_BUF struct buf reply = { 0 };
	struct ssh_command command = { .marker = marker,
				       .timeout_s = QUERY_S,
				       .stop = stop_flag(),
				       .ready = ready,
				       .running = &session->shell };

	write_query(session->host, files, &script);
	session->shell_until = clock_now() + SHELL_FRESH_S;
	command.input = &script;
	if (ssh_run(session->ssh, &command, &reply, err) < 0)
		return -1;
	if (provision_read_reply(session, files, reply.data, err) == 0)
		return 0;
	process_release(&session->shell);
	return -1;
}

struct opening {
	struct host_sessions *sessions;
	const struct provision_files *files;
};

static void enter_workdir(const struct host_session *session, const struct workdir *workdir,
			  bool first)
{
	SCOPED_FREE char *path = workdir_path(session->cache_dir, workdir->id);

	if (!session->has_workdir)
		workdir_warn_missing(workdir, session->host->name, path, first);
	workdir_record(workdir, session->host->name, path);
}

static int open_one(void *arg, size_t i, struct error *err)
{
	struct opening *opening = arg;
	struct host_session *session = &opening->sessions->entries[i];

	if (session->host->local || session->ssh)
		return 0;
	if (opening->files->open)
		return opening->files->open(opening->files->open_arg, session, err);
	if (ssh_connect_anew(&session->ssh, session->host, opening->sessions->stop, err) < 0 ||
	    provision_query(session, opening->files, err) < 0)
		return -1;
	enter_workdir(session, &opening->files->workdir, i == 0);
	if (opening->sessions->again && session->rundir)
		host_session_kill_earlier(session);
	return 0;
}

/* Uploads to a joining host, with a second session to a host that has the files. */
static void upload_to_joiner(struct upload *joiner)
{
	struct upload_sources *sources = joiner->files->sources;
	struct host host;
	struct host_session pair[2] = { joiner->sessions[0], { .host = &host } };
	struct error errors[2] = { 0 };
	int status[2] = { 0 };
	struct upload upload = { .sessions = pair,
				 .count = 1,
				 .files = joiner->files,
				 .width = 2,
				 .stop = joiner->stop,
				 .status = status,
				 .errors = errors,
				 .joins = true };

	if (upload_sources_join(sources, pair[0].host, &host, upload.stop)) {
		if (ssh_connect_anew(&pair[1].ssh, &host, upload.stop, &errors[1]) == 0 &&
		    provision_query(&pair[1], upload.files, &errors[1]) == 0 &&
		    !pair[1].lacks_program && !pair[1].lacks_data)
			upload.count = 2;
		else
			upload_sources_remove(sources, &host);
	}
	upload_program(&upload);
	upload_data(&upload);
	host_session_release(&pair[1]);
	joiner->sessions[0] = pair[0];
	joiner->status[0] = status[0];
	joiner->errors[0] = errors[0];
}

static size_t count_failed(const struct upload *upload)
{
	size_t failed = 0;

	for (size_t i = 0; i < upload->count; i++)
		failed += upload->status[i] < 0;
	return failed;
}

/* Reports a refusal as the failure of the first host that was reached. */
static bool is_refused(const struct host_sessions *sessions, const struct upload *upload)
{
	const struct provision_files *files = upload->files;
	size_t i = 0;

	while (i < sessions->count && upload->status[i] < 0)
		i++;
	if (!sessions->admits || !files->admit || i == sessions->count)
		return false;
	upload->status[i] = files->admit(files->admit_arg, sessions, &upload->errors[i]);
	return upload->status[i] < 0;
}

/* Uploads the data, ends the upload in its sources, and builds the environment. */
static void provide_data(struct upload *upload, bool joins)
{
	struct upload_sources *sources = upload->files->sources;
	const struct host_session *sessions = upload->sessions;

	if (!joins)
		upload_data(upload);
	else if (upload->status[0] == 0 && (sessions->lacks_program || sessions->lacks_data))
		upload_to_joiner(upload);
	else
		upload_sources_begin(sources);
	for (size_t i = 0; i < upload->count; i++)
		if (upload->status[i] == 0 && sessions[i].ssh)
			upload_sources_add(sources, sessions[i].host);
	upload_sources_end(sources);
	environment_build(upload);
}

size_t provision_hosts(struct host_sessions *out, const struct hosts *hosts,
		       const struct provision_files *files, size_t width, int *status,
		       struct error *errors)
{
	struct opening opening = { .sessions = out, .files = files };
	struct upload upload = { .count = hosts->count,
				 .files = files,
				 .width = width,
				 .status = status,
				 .errors = errors };
	bool begins = !out->joins && !out->binary_only;

	if (!out->entries)
		out->entries = xcalloc(hosts->count, sizeof(*out->entries));
	out->count = hosts->count;
	upload.stop = out->stop = out->stop ? out->stop : stop_flag();
	upload.sessions = out->entries;
	for (size_t i = 0; i < hosts->count; i++) {
		out->entries[i].host = &hosts->entries[i];
		out->entries[i].variables = files ? files->variables : (struct opt_texts){ 0 };
	}
	if (!files || files->open) /* nothing is uploaded */
		return fanout(hosts->count, width, open_one, &opening, status, errors, out->stop);
	if (begins)
		upload_sources_begin(files->sources);
	fanout(hosts->count, width, open_one, &opening, status, errors, out->stop);
	out->refused = is_refused(out, &upload);
	if (!out->refused && !out->joins)
		upload_program(&upload);
	if (!out->refused && !out->joins && files->routes)
		routes_find(files->routes, out, status, files->ports, width);
	if (!out->refused && !out->binary_only)
		provide_data(&upload, out->joins);
	else if (begins)
		upload_sources_end(files->sources);
	return count_failed(&upload);
}

uint64_t provision_data_bytes(const struct provision_files *files)
{
	uint64_t bytes = 0;

	for (size_t i = 1; i < files->count; i++)
		bytes += files->entries[i].bytes;
	return bytes;
}

size_t provision_count_lacking(const struct hosts *hosts, const struct provision_files *files,
			       size_t width)
{
	SCOPED_FREE struct provision_file *entries = xcalloc(files->count, sizeof(*entries));
	struct provision_files large = { .entries = entries, .programs = files->programs };
	SCOPED(host_sessions_release)
	struct host_sessions sessions = {
		.entries = xcalloc(hosts->count, sizeof(*sessions.entries)),
		.count = hosts->count,
		.stop = stop_flag(),
	};
	struct opening opening = { .sessions = &sessions, .files = &large };
	uint64_t bytes = provision_data_bytes(files);
	size_t lacking = 0;

	for (size_t i = 0; i < files->count; i++)
		if (i == 0 || files->entries[i].bytes >= bytes / (files->count - 1))
			entries[large.count++] = files->entries[i];
	for (size_t i = 0; i < hosts->count; i++)
		sessions.entries[i].host = &hosts->entries[i];
	if (fanout_all(hosts->count, width, open_one, &opening, sessions.stop, IGNORE_ERROR) < 0)
		return 0;
	for (size_t i = 0; i < hosts->count; i++)
		lacking += sessions.entries[i].lacks_data;
	return lacking;
}

struct removal {
	const struct host_sessions *sessions;
	const char *digest;
};

static int remove_one(void *arg, size_t i, struct error *err)
{
	const struct removal *removal = arg;
	const struct host_session *session = &removal->sessions->entries[i];
	struct ssh_command command = { .timeout_s = REMOVE_S };
	SCOPED_BUF struct buf output = { 0 };
	SCOPED_FREE char *script = NULL;

	if (!session->ssh || !session->cache_dir || !ssh_is_reachable(session->ssh))
		return 0;
	command.command = script =
		xasprintf("d=%s; cd \"%s\" && rm -f data/$d data/$d.part && rmdir origins/*.$d",
			  removal->digest, session->cache_dir);
	return ssh_run(session->ssh, &command, &output, err);
}

const char *provision_archive(const struct provision_files *files)
{
	for (size_t i = 1; i < files->count; i++)
		if (files->entries[i].content.length)
			return files->entries[i].digest;
	return NULL;
}

/* The next upload of the directory removes an archive that is left behind. */
void provision_remove_archive(const struct host_sessions *sessions, const char *digest,
			      size_t width)
{
	if (digest)
		fanout_all(sessions->count, width, remove_one,
			   &(struct removal){ sessions, digest }, NULL, IGNORE_ERROR);
}
