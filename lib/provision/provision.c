/* Collects the files that a run needs, and queries which of them a host already has. */
#include "lib/provision/provision.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/line.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/host_session.h"
#include "lib/provision/provision_program.h"
#include "lib/provision/upload_sources.h"
#include "lib/provision/upload_versions.h"
#include "lib/rundir/inputs.h"
#include "lib/ssh/ssh.h"
#include "lib/system/cache.h"
#include "lib/system/cache_file.h"
#include "lib/system/clock.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "lib/system/program.h"
#include "lib/system/stop.h"

/* A host's shell waits WAIT_S for its input. It gets a command only during the first FRESH_S, so
 * that it does not exit while the command is on its way. */
enum { QUERY_S = 30, WAIT_S = 30, FRESH_S = 10 };

static const char marker[] = "dstrain-cache", ready[] = "ready";

static void push(struct provision_files *files, const struct provision_file *file)
{
	files->entries = xrealloc(files->entries, files->count + 1, sizeof(*files->entries));
	files->entries[files->count++] = *file;
	if (file->digest[0] && (files->programs || file->content.length))
		upload_versions_pin(files, file->digest);
}

void provision_add_part(struct provision_files *files, const char *path, struct buf *part)
{
	struct provision_file file = { .path = xstrdup(path),
				       .bytes = part->length,
				       .content = *part };

	digest_bytes(file.digest, part->data, part->length);
	*part = (struct buf){ 0 };
	push(files, &file);
}

/* Hosts get the program without debug information. */
static int add_program(struct provision_files *files, bool travel, struct error *err)
{
	struct buf program = { 0 };

	if (!travel)
		return provision_add_file(files, "/proc/self/exe", false, err);
	if (program_read(&program, err) < 0) {
		buf_release(&program);
		return -1;
	}
	provision_add_part(files, "/proc/self/exe", &program);
	files->programs = xcalloc(1, sizeof(*files->programs));
	return 0;
}

static bool provision_has(const struct provision_files *files, const char *path)
{
	for (size_t i = 1; i < files->count; i++)
		if (strcmp(files->entries[i].path, path) == 0)
			return true;
	return false;
}

const char *provision_file_source(const struct provision_file *file)
{
	return file->prepared ? file->prepared->path : file->path;
}

int provision_add_input(struct provision_files *files, const struct input_file *input,
			struct cache_file *prepared, struct error *err)
{
	struct provision_file file = { .bytes = input->bytes, .prepared = prepared };
	struct file_stamp stamp;

	memcpy(file.digest, input->digest, sizeof(file.digest));
	memcpy(file.local_digest, input->digest, sizeof(file.local_digest));
	if (provision_has(files, input->path)) {
		cache_file_close(prepared);
		return 0;
	}
	if (prepared && digest_cached(file.digest, &stamp, prepared->path, err) < 0) {
		cache_file_close(prepared);
		return -1;
	}
	if (prepared)
		file.bytes = prepared->length;
	if (prepared && !prepared->anonymous) /* its mapping keeps it from being evicted */
		file_close(&prepared->fd);
	file.path = xstrdup(input->path);
	push(files, &file);
	return 0;
}

int provision_add_file(struct provision_files *files, const char *path, bool travel,
		       struct error *err)
{
	struct provision_file file = { 0 };

	if (!folder_is(path) && file_size(&file.bytes, path, err) < 0)
		return -1;
	if (access(path, R_OK) < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (provision_has(files, path))
		return 0;
	if (travel && digest_prefix(file.digest, path, file.bytes, err) < 0)
		return -1;
	file.path = xstrdup(path);
	push(files, &file);
	return 0;
}

int provision_collect(struct provision_files *out, char *const *paths, size_t count, bool travel,
		      struct error *err)
{
	struct provision_files files = { .sources = upload_sources_new() };
	int status = add_program(&files, travel, err);

	for (size_t i = 0; i < count && status == 0; i++)
		status = provision_add_file(&files, paths[i], travel, err);
	if (status == 0 && files.programs)
		provision_programs_find(files.programs, &files.entries[0]);
	if (status == 0)
		*out = files;
	else
		provision_files_release(&files);
	return status;
}

bool provision_has_directory(const struct provision_files *files)
{
	for (size_t i = 1; i < files->count; i++)
		if (files->entries[i].content.length)
			return true;
	return false;
}

void provision_files_release(struct provision_files *files)
{
	for (size_t i = 0; i < files->count; i++) {
		free(files->entries[i].path);
		buf_release(&files->entries[i].content);
		cache_file_close(files->entries[i].prepared);
	}
	free(files->entries);
	free(files->schema);
	free(files->store);
	if (files->programs)
		provision_programs_release(files->programs);
	free(files->programs);
	workdir_release(&files->workdir);
	environment_release(&files->environment);
	secret_files_release(&files->secrets);
	for (size_t i = 0; i < files->listed_count; i++)
		free(files->listed[i].name);
	free(files->listed);
	upload_sources_free(files->sources);
	if (files->pins > 0)
		close(files->pins);
	*files = (struct provision_files){ 0 };
}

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
		char *path = workdir_path("$dstrain_c", files->workdir.id);

		buf_addf(script, "[ -d \"%s\" ] && echo workdir\n", path);
		free(path);
	}
	for (size_t i = 1; i < files->count; i++)
		buf_addf(script, "have data/%s %llu &&\n", files->entries[i].digest,
			 (unsigned long long)files->entries[i].bytes);
	buf_addf(script,
		 "true || echo lacks data\n"
		 "[ \"$dstrain_p\" ] || { echo end; exit 0; }\n"
		 "echo %s\n"
		 "eval \"$($dstrain_w /bin/sh -c 'IFS= read -r c && printf %%s \"$c\"')\"\n"
		 "exit\n"
		 "}\n",
		 ready);
}

/* Returns the command that reads and runs a script of `length` bytes. The server may not notice a
 * lost connection for hours, so $dstrain_w limits each wait for input. Caller frees. */
static char *query_command(size_t length)
{
	return xasprintf(
		"dstrain_w=\"timeout %d\"; $dstrain_w true 2>/dev/null || exec /bin/sh -s; "
		"eval \"$($dstrain_w head -c %zu)\"",
		WAIT_S, length);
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
	char *number;

	if (strncmp(line, key, strlen(key)) != 0)
		return;
	number = xstrndup(line + strlen(key), strcspn(line + strlen(key), " "));
	if (units_count(&units, number, &ignored) == 0 && (*limit == 0 || units < *limit / unit))
		*limit = units * unit;
	free(number);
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

int provision_query(struct host_session *session, const struct provision_files *files,
		    struct error *err)
{
	struct buf script = { 0 }, reply = { 0 };
	struct ssh_command command = { .marker = marker,
				       .timeout_s = QUERY_S,
				       .stop = stop_flag(),
				       .ready = ready,
				       .running = &session->shell };
	char *reader;
	int status;

	write_query(session->host, files, &script);
	session->shell_until = clock_now() + FRESH_S;
	command.command = reader = query_command(script.length);
	command.input = script.data;
	command.input_length = script.length;
	status = ssh_run(session->ssh, &command, &reply, err);
	if (status == 0) {
		buf_add(&reply, "", 0);
		status = provision_read_reply(session, files, reply.data, err);
		if (status < 0)
			process_release(&session->shell);
	}
	buf_release(&script);
	buf_release(&reply);
	free(reader);
	return status;
}
