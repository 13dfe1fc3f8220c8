/* The starting machine's access to the stores on a host. */
#include "cmd/unattended/visit.h"

#include <stdatomic.h>
#include <stdio.h>

#include "cmd/cli/network_flags.h"
#include "cmd/unattended/store.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/protocol/service.h"
#include "lib/provision/connection/agent.h"
#include "lib/provision/connection/workdir.h"
#include "lib/provision/outputs/output_host.h"
#include "lib/provision/provision.h"
#include "lib/rundir/run_file.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define MARKER	  "dstrain-stores"
#define REPLY_S	  60.0
#define REQUEST_S 8.0
#define ASK_S	  2.0 /* silence after which the host must prove reachable */

enum { WIDTH = 32, NAME_AT = STORE_ID_DIGITS + 3 /* in a line of `stores` */ };

static int run_script(const struct visit *visit, const char *script, struct buf *output,
		      struct error *err)
{
	struct ssh_command command = { .marker = MARKER,
				       .timeout_s = REPLY_S,
				       .stop = stop_flag() };
	SCOPED_BUF struct buf input = { 0 };

	host_cache_script(visit->session.host, "c", &input);
	buf_addf(&input, "echo " MARKER "\n%s%s\nexit 0\n", host_work_script, script);
	command.input = &input;
	return ssh_run(visit->session.ssh, &command, output, err);
}

const struct host *visit_host_named(const struct hosts *hosts, const char *name)
{
	for (size_t i = 0; i < hosts->count; i++)
		if (strcmp(hosts->entries[i].name, name) == 0 ||
		    (name[0] && strcmp(hosts->entries[i].number, name) == 0))
			return &hosts->entries[i];
	return NULL;
}

struct hosts visit_hosts(const char *run_dir)
{
	static const char *const newest_first[] = { RUNDIR_POOL, RUNDIR_FORMER, RUNDIR_HOSTS };
	struct hosts all = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(newest_first); i++) {
		SCOPED(hosts_release) struct hosts some = { 0 };

		run_file_hosts(&some, run_dir, newest_first[i], IGNORE_ERROR);
		for (size_t k = 0; k < some.count; k++)
			if (!visit_host_named(&all, some.entries[k].name)) {
				ARRAY_APPEND(all.entries, all.count, some.entries[k]);
				some.entries[k] = (struct host){ 0 };
			}
	}
	return all;
}

int visit_begin(struct visit *visit, const struct hosts *hosts, const char *name, struct error *err)
{
	static const char list[] =
		"printf '%s\\n' \"$c\"; for d in \"$c\"/runs/*.[01]; do\n"
		"is_work \"$d\" " STORE_KIND " && [ -x \"$d/" STORE_PROGRAM "\" ] &&\n"
		"[ -f \"$d/" RUNDIR_UNATTENDED "\" ] &&\n"
		"printf '%s\\n' \"${d##*/} $(head -n 1 \"$d/" STORE_NAME "\")\"; done";
	struct host_session *session = &visit->session;

	session->host = visit_host_named(hosts, name);
	if (!session->host && network_flags_hosts(&visit->own, name, err) < 0)
		return -1;
	session->host = session->host ? session->host : visit->own.entries;
	if (session->host->local || visit->own.count > 1)
		return error_set(err, "'%s' is not a single SSH host", name);
	if (ssh_connect_anew(&session->ssh, session->host, stop_flag(), err) < 0 ||
	    run_script(visit, list, &visit->stores, err) < 0)
		return -1;
	buf_add(&visit->stores, "", 0);
	session->cache_dir = xstrndup(visit->stores.data, strcspn(visit->stores.data, "\n"));
	return 0;
}

/* With a shared cache, the coordinator's store comes before its copy. Later handovers follow. */
const char *visit_find(const struct visit *visit, const char *word, struct error *err)
{
	SCOPED_BUF struct buf all = { 0 };
	const char *found = NULL, *last = "";
	bool is_ambiguous = false;

	for (const char *line = buf_text(&visit->stores); (line = strchr(line, '\n')) && *++line;) {
		size_t length = strcspn(line, "\n");
		SCOPED_FREE char *id = xstrndup(line, strcspn(line, ".\n")), *name = NULL;

		if (length < NAME_AT || strncmp(last, line, STORE_ID_DIGITS) == 0)
			continue;
		last = line;
		name = xstrndup(line + NAME_AT, length - NAME_AT);
		buf_addf(&all, "%s%s (%s)", all.length ? ", " : "; it has ", name, id);
		if (strcmp(word, name) != 0 && strcmp(word, id) != 0)
			continue;
		is_ambiguous |= found && strncmp(found, line, STORE_RUN_DIGITS) != 0;
		found = line;
	}
	if (found && !is_ambiguous)
		return found;
	error_set(err, "%s has %s unattended run%s named '%s'%s%s", visit->session.host->name,
		  found ? "several" : "no", found ? "s" : "", word, buf_text(&all),
		  found ? "; give the ID instead of the name" : "");
	utf8_mask_controls(err->text);
	return NULL;
}

int visit_serve(const struct visit *visit, const char *service, struct process *out,
		struct error *err)
{
	SCOPED_FREE char *line = xasprintf("export " STORE_VARIABLE
					   "=\"%s\"; exec \"%s/" STORE_PROGRAM "\" agent %s",
					   visit->store, visit->store, service);
	struct ssh_command command = { .command = line,
				       .timeout_s = REPLY_S,
				       .stop = stop_flag(),
				       .ready = SERVICE_GREETING,
				       .running = out };
	SCOPED_BUF struct buf output = { 0 };

	if (ssh_run(visit->session.ssh, &command, &output, err) < 0)
		return -1;
	return out->ops ? 0 : error_set(err, "the login shell did not run the command");
}

int visit_wait(void *ssh, double seconds, struct error *err)
{
	if (stop_signal())
		return error_set(err, "interrupted");
	if (seconds > STORE_STALL_S)
		return error_set(err, "no response for %g seconds", STORE_STALL_S);
	if (seconds > ASK_S && !ssh_is_reachable(ssh) && !ssh_is_reachable(ssh))
		return error_set(err, "the host is unreachable");
	return 0;
}

int visit_start(struct visit *visit, const char *line, const char *root, struct error *err)
{
	visit->store = xasprintf("%s/runs/%.*s", visit->session.cache_dir, NAME_AT - 1, line);
	if (visit_serve(visit, "mirror", &visit->agent, err) < 0)
		return -1;
	visit->mirror = (struct mirror){ .stream = { .in = visit->agent.out,
						     .out = visit->agent.in,
						     .waits = visit_wait,
						     .arg = visit->session.ssh },
					 .root = root,
					 .keeps_newer = line[NAME_AT - 2] == '1' };
	return 0;
}

int visit_pull(struct visit *visit, struct error *err)
{
	struct output_stream *stream = &visit->mirror.stream;
	int status = output_send(stream, OUTPUT_END, NULL, err);

	if (status == 0 && (status = output_receive(stream, err)) >= 0) {
		visit->is_live = wire_get_u8(&stream->payload);
		visit->idle_s = (double)(int64_t)wire_get_u64(&stream->payload);
		visit->mirror.is_final = !visit->is_live;
		status = mirror_receive(&visit->mirror, err);
	}
	return status < 0 ? error_prefix(err, "%s", visit->session.host->name) : status;
}

void visit_end(struct visit *visit)
{
	mirror_release(&visit->mirror);
	process_release(&visit->agent);
	host_session_release(&visit->session);
	hosts_release(&visit->own);
	buf_release(&visit->stores);
	free(visit->store);
	*visit = (struct visit){ 0 };
}

struct json *visit_ask(const struct hosts *hosts, const struct json *record,
		       const struct json *request, struct error *err)
{
	SCOPED(visit_end) struct visit visit = { 0 };
	SCOPED(agent_release) struct agent watch = { .has_greeted = true };
	SCOPED_JSON struct json *reply = NULL;

	if (visit_begin(&visit, hosts, json_get_text(record, "coordinator"), err) < 0)
		return NULL;
	visit.store = store_path(visit.session.cache_dir, json_get_text(record, "id"), false);
	if (visit_serve(&visit, "watch", &watch.child.process, err) == 0)
		reply = agent_call(&watch, request, clock_now() + REQUEST_S, err);
	if (!json_has_text(reply, "kind", "error"))
		return TAKE(reply);
	error_set(err, "%s", json_get_text_or(reply, "text", ""));
	return NULL;
}

struct clean_up {
	const struct hosts *hosts;
	const struct json *record, *ending;
	struct workdir workdir;
	enum visit_source source;
	atomic_bool has_removed[2], has_reached_copy; /* by the number of the store */
};

/* Only one machine can unlink the program's link, and so become the run's owner. */
static int clean_up_host(void *arg, size_t i, struct error *err)
{
	struct clean_up *job = arg;
	const struct json *record = job->record;
	const char *name = json_get_text_or(json_at(json_get(record, "hosts"), i), "name", "");
	SCOPED_FREE char *variable = xasprintf("DSTRAIN_RUN=%s", json_get_text(record, "mark"));
	SCOPED_FREE char *script =
		xasprintf("for d in \"$c\"/runs/%s.[%s]; do rm \"$d/" STORE_PROGRAM
			  "\" 2>/dev/null && echo \"${d##*.}\"\n"
			  "remove_work \"$d\" " STORE_KIND "; done; rmdir \"$c/runs\" 2>/dev/null\n"
			  "rm -f \"$c/work/%s/" WORKDIR_UNATTENDED "\"",
			  json_get_text(record, "id"),
			  job->source == VISIT_PARTIAL_COPY ? "1" : "01", job->workdir.id);
	SCOPED_BUF struct buf removed = { 0 };
	SCOPED(visit_end) struct visit visit = { 0 };
	struct host_sessions one = { .entries = &visit.session, .count = 1 };

	if (visit_begin(&visit, job->hosts, name, err) < 0) {
		log_warn("cannot remove the run's files from %s; later, delete runs/%s.* in "
			 "dstrain's cache there",
			 name, json_get_text(record, "id"));
		return -1;
	}
	host_kill(visit.session.ssh, variable, "", REPLY_S, err);
	run_script(&visit, script, &removed, err);
	for (int number = 0; number < 2; number++)
		if (strchr(buf_text(&removed), '0' + number))
			job->has_removed[number] = true;
	if (json_has_text(record, "copy", name))
		job->has_reached_copy = true;
	visit.session.is_collected = job->source != VISIT_PARTIAL_COPY &&
				     json_get_bool(json_get(job->ending, "collected"), name, false);
	if (json_get_text(record, "archive")) {
		SCOPED_FREE char *root = workdir_path(visit.session.cache_dir, job->workdir.id);
		SCOPED_FREE char *host = xstrdup(name);

		output_host_warn_outside(&(struct output_host){ .name = host,
								.session = &visit.session,
								.root = root },
					 &(struct opt_texts){ 0 });
		host_sessions_tidy(&one, &job->workdir, 1);
		provision_remove_archive(&one, json_get_text(record, "archive"), 1);
	}
	return 0;
}

enum visit_owner visit_clean_up(const struct hosts *hosts, const char *run_dir,
				const struct json *record, const struct json *ending,
				enum visit_source source)
{
	SCOPED_FREE char *records = path_join(run_dir, RUNDIR_WORK);
	size_t count = json_size(json_get(record, "hosts"));
	struct clean_up job = { hosts, record, ending, .source = source };

	job.workdir.records = records;
	job.workdir.has_outputs = json_get_bool(record, "has_outputs", false);
	snprintf(job.workdir.id, WORKDIR_ID, "%s", json_get_text_or(record, "work", ""));
	fanout_all(count, WIDTH, clean_up_host, &job, NULL, IGNORE_ERROR);
	if (!job.has_removed[source != VISIT_COORDINATOR])
		return VISIT_FOREIGN;
	return job.has_reached_copy && !job.has_removed[1] ? VISIT_DOUBTFUL : VISIT_OURS;
}
