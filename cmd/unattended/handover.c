/* Hands a run over to a coordinator on one of its hosts. */
#define _DEFAULT_SOURCE /* realpath */
#include "cmd/unattended/handover.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/attempt/attempt.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "cmd/train/state/train_files.h"
#include "cmd/unattended/keepers.h"
#include "cmd/unattended/record.h"
#include "cmd/unattended/store.h"
#include "cmd/unattended/visit.h"
#include "lib/base/error.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/words.h"
#include "lib/elastic/owners.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/connection/agent.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/outputs/outputs.h"
#include "lib/provision/upload/provision_program.h"
#include "lib/provision/upload/upload_agent.h"
#include "lib/provision/upload/upload_sources.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/run_file.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"

#define ABANDON_S  (72 * 3600.0) /* longer than a weekend */
#define PATIENCE_S 600.0
#define EXIT_S	   2.0
#define REPLY_S	   60.0

enum { CANDIDATES = 4 };

struct handover {
	struct attempt *attempt;
	struct host_sessions *sessions;
	size_t first, second;	 /* hosts of the coordinator and of the copy; equal: no copy */
	struct json *record;	 /* as in RUNDIR_UNATTENDED */
	struct json *invitation; /* see keepers_new */
	struct handover_join join;
	struct agent coordinator;
};

/* A host that is already lost gets neither a keeper nor a vote. */
static void add_hosts(struct json *record, const struct train *train)
{
	struct json *list = json_add_array(record, "hosts");

	for (size_t i = 0; !train->pool && i < train->hosts.count; i++)
		record_add_host(list, &train->hosts.entries[i]);
	for (size_t i = 0; train->pool && i < train->pool->members.count; i++) {
		struct elastic_member *member = &train->pool->members.entries[i];
		bool trains = members_staying(&train->hosts,
					      &(struct hosts){ &member->host, .count = 1 });
		struct json *entry = record_add_host(list, &member->host);

		json_add_bool(entry, "spare", !trains);
		json_add_bool(entry, "votes",
			      trains || !member->losses || member->host.owner.given);
	}
}

void handover_digest(char out[DIGEST_HEX], const struct provision_files *files)
{
	struct digest *digest = digest_begin();

	digest_add(digest, files->directory_digest, strlen(files->directory_digest));
	for (size_t i = 0; i < files->count; i++)
		if (i == 0 || !files->entries[i].content.length)
			digest_add(digest, files->entries[i].digest,
				   strlen(files->entries[i].digest));
	digest_end(digest, out);
}

/* A copy of a run directory is another run. */
static int make_id(char id[DIGEST_HEX], const struct rundir *rundir, struct error *err)
{
	SCOPED_JSON struct json *before = run_file_json(rundir->path, RUNDIR_UNATTENDED);
	SCOPED_FREE char *directory = rundir_id(rundir);
	char random[DIGEST_HEX], run[STORE_RUN_DIGITS + 1] = "";
	unsigned count = 0;

	if (upload_key(random, err) < 0)
		return -1;
	if (json_has_text(before, "directory", directory) ||
	    json_has_text(before, "recovered", directory))
		sscanf(json_get_text_or(before, "id", ""), "%10[0-9a-f]%3x", run, &count);
	snprintf(id, DIGEST_HEX, "%.10s%03x%.3s", count ? run : random, (count + 1) & 0xfff,
		 random + STORE_RUN_DIGITS);
	return 0;
}

/* Has nothing that the hosts may not see. */
static struct json *record_new(const struct handover *handover, const char *id)
{
	const struct train *train = handover->attempt->train;
	const struct job_params *params = &train->load->job.params;
	const struct host_session *first = &handover->sessions->entries[handover->first];
	const struct host_session *second = &handover->sessions->entries[handover->second];
	SCOPED_FREE char *store = store_path(first->cache_dir, id, false);
	SCOPED_FREE char *dir = realpath(train->rundir.path, NULL),
			 *directory = rundir_id(&train->rundir);
	struct json *record = json_object_new(), *extra;
	char files[DIGEST_HEX];

	json_add_bool(record, "pending", true);
	json_add_text(record, "id", id);
	json_add_text(record, "name", dir ? path_base(dir) : params->name);
	json_add_text(record, "mark", first->mark);
	json_add_text(record, "coordinator", first->host->name);
	json_add_text(record, "copy", second == first ? NULL : second->host->name);
	json_add_text(record, "store", store);
	add_hosts(record, train);
	json_add_text(record, "directory", directory);
	handover_digest(files, &train->files);
	json_add_text(record, "files", files);
	json_add_bool(record, "trained", train->load->trained);
	json_add_text(record, "ranks", train->flags->job.ranks);
	json_add_text(record, "command", train->load->command);
	json_add_count(record, "restarts", params->max_restarts);
	json_add_count(record, "keep", params->checkpoint_keep);
	json_add_real(record, "abandon_s", train->flags->abandon_s);
	json_add_real(record, "grace_s", train->flags->grace_s);
	json_add_real(record, "patience_s", train->flags->patience_s);
	json_add_count(record, "fanout", train->flags->fanout);
	json_add_text(record, "work", train->files.workdir.id);
	json_add_bool(record, "has_outputs", train->files.workdir.has_outputs);
	json_add_text(record, "archive", provision_archive(&train->files));
	extra = json_add_object(record, "result");
	json_add_text(extra, "name", params->name);
	json_add_real(extra, "started", train->started);
	if (train_is_amended(train))
		json_add_bool(extra, "amended", true);
	train_files_add_result(train, extra);
	return record;
}

/* The ranks come first. Without a spare port, any other one may do. */
static const char *choose_ports(const struct host *host, const char *usual)
{
	const char *ports = host_ports(host, usual);
	unsigned low, high;
	size_t count = 0;

	for (const char *rest = ports; *rest; count += high - low + 1)
		rest = sock_ports(rest, &low, &high);
	return count > host->slots ? ports : "0";
}

static struct json *request_new(const struct handover *handover)
{
	const struct host *host = handover->sessions->entries[handover->first].host;
	const struct attempt *attempt = handover->attempt;
	const struct train *train = attempt->train;
	struct json *request = json_object_new(), *digests = json_add_object(request, "digests");
	struct json *hosts = json_add_array(request, "hosts");

	json_add(request, "record", json_clone(handover->record));
	json_add_text(request, "public",
		      host_public(host, addresses_dialled(handover->sessions, handover->first), 0)
			      .address);
	json_add_count(request, "first", handover->first);
	for (size_t i = 0; i < train->hosts.count; i++)
		record_add_host(hosts, &train->hosts.entries[i]);
	for (size_t i = 1; i < train->files.count && train->load->job.base; i++)
		json_add_text(digests, train->files.entries[i].path,
			      train->files.entries[i].digest);
	json_add_text(request, "network", host->network ? host->network : "");
	json_add_text(request, "data_addr", host->data_addr ? host->data_addr : "");
	json_add_text(request, "ports", choose_ports(host, train->files.ports));
	if (train->files.routes->network.relayed)
		json_add(request, "relayed", json_clone(train->files.routes->network.relayed));
	json_add_text(request, "recipe", buf_text(&attempt->recipe));
	train_plan_hand_over(train, buf_text(&attempt->plan), request);
	json_add_count(request, "step", train->restore_dir ? train->restore.step : 0);
	json_add_count(request, "best_step", train->restore.best.step);
	json_add_bool(request, "unprotected", train->privacy.unprotected);
	json_add_real(request, "patience_s",
		      train->flags->patience_s > 0 ? train->flags->patience_s : PATIENCE_S);
	json_add_real(request, "alert_s", train->flags->alert_s);
	json_add_count(request, "umask", 0777 & ~file_user_mode(0777));
	return request;
}

static struct json *keeper_request(const struct handover_join *join,
				   const struct host_session *session)
{
	const struct train *train = join->train;
	const char *name = session->host->name;
	SCOPED_FREE char *workdir = workdir_path(session->cache_dir, train->files.workdir.id);
	SCOPED_FREE char *store =
		store_path(session->cache_dir, json_get_text(join->record, "id"), true);
	struct json *request = json_object_new(), *hello = json_add_object(request, "hello");
	char token[DIGEST_HEX];

	keepers_token(token, json_get_text_or(join->invitation, "secret", ""), name);
	json_add_text(hello, "host", name);
	json_add_text(hello, "token", token);
	json_add_text(hello, "cache", session->cache_dir);
	json_add_text(hello, "checksum", session->program->checksum);
	json_copy_member(request, join->invitation, "key");
	json_copy_member(request, join->invitation, "targets");
	json_copy_member(request, join->invitation, "patience_s");
	if (json_get_text(join->record, "ranks"))
		json_add_real(request, "linger_s", json_get_real(join->record, "abandon_s", 0));
	json_add_text(request, "workdir", job_has_outputs(&train->load->job) ? workdir : "");
	json_add_text(request, "marked", provision_archive(&train->files) ? workdir : NULL);
	json_add_text(request, "store", json_has_text(join->record, "copy", name) ? store : NULL);
	json_copy_member(request, join->record, "name");
	return request;
}

static int start_keeper(const struct handover_join *join, const struct host_sessions *sessions,
			size_t i, struct error *err)
{
	struct host_session *session = &sessions->entries[i];
	SCOPED_JSON struct json *request = keeper_request(join, session), *reply = NULL;
	struct agent keeper = { .child = { .stop = join->stop, .input.secret = true } };
	SCOPED_BUF struct buf recipe = { 0 }, plan = { 0 };
	double deadline = clock_now() + REPLY_S;

	settings_print(&join->train->load->resolved, &recipe);
	launch_put_constant(&plan, buf_text(&recipe), &join->train->files, sessions, i);
	json_add_count(request, "plan_bytes", plan.length);
	if (agent_start(&keeper, session, "keeper", err) == 0 &&
	    agent_await_greeting(&keeper, deadline, err) == 0) {
		agent_send(&keeper, request);
		buf_add(&keeper.child.input, plan.data, plan.length);
		reply = agent_receive(&keeper, deadline, err);
	}
	agent_release(&keeper);
	if (reply && !json_get_text(reply, "error"))
		return 0;
	if (reply)
		error_set(err, "%s", json_get_text(reply, "error"));
	return error_prefix(err, "'%s' cannot join '%s'", session->host->name,
			    json_get_text(join->record, "coordinator"));
}

/* Kills the processes of earlier handovers, such as a coordinator that was cut off. */
int handover_join(const struct handover_join *join, const struct host *host, struct error *err)
{
	struct provision_files files = join->train->files;
	struct host copy = *host;
	SCOPED(host_session_release)
	struct host_session session = { .mark = json_get_text(join->record, "mark"),
					.rundir = json_get_text(join->record, "directory") };
	struct host_sessions one = { .entries = &session,
				     .stop = join->stop,
				     .again = !json_has_text(join->record, "coordinator",
							     host->name) };
	int status = 0;

	if (host->local)
		return error_set(err, "this machine cannot train in an unattended run");
	files.sources = upload_sources_new();
	files.routes = NULL;
	provision_hosts(&one, &(struct hosts){ &copy, .count = 1 }, &files, 1, &status, err);
	upload_sources_free(files.sources);
	if (status < 0)
		return -1;
	session.address = ssh_server_address(session.ssh);
	return start_keeper(join, &one, 0, err);
}

static int join_training(void *arg, size_t i, struct error *err)
{
	const struct handover *handover = arg;

	return start_keeper(&handover->join, handover->sessions, i, err);
}

static void join_spare(void *arg, size_t i)
{
	const struct handover_join *join = arg;
	const struct json *entry = json_at(json_get(join->record, "hosts"), i);
	struct error err;

	if (json_get_bool(entry, "spare", false) && json_get_bool(entry, "votes", false) &&
	    handover_join(join, &join->train->pool->members.entries[i].host, &err) < 0)
		log_warn("%s; that host can join only while this machine follows the run",
			 err.text);
}

/* Replaces the error by the coordinator's own, if it has one. */
static int explain_failure(struct handover *handover, struct error *err)
{
	static const char prefix[] = "dstrain: error: ";
	const char *said;

	handover->coordinator.child.ends_input = true;
	child_wait(&handover->coordinator.child, clock_now() + EXIT_S);
	said = strstr(agent_stderr(&handover->coordinator), prefix);
	if (said && !stop_signal())
		error_set(err, "%s", said + strlen(prefix));
	return error_prefix(err, "%s", json_get_text(handover->record, "coordinator"));
}

/* Starts the coordinator on the host `first`, and connects the keepers to it. */
static int connect_hosts(struct handover *handover, struct error *err)
{
	struct host_session *session = &handover->sessions->entries[handover->first];
	SCOPED_JSON struct json *request = NULL;
	char id[DIGEST_HEX];

	if (make_id(id, &handover->attempt->train->rundir, err) < 0)
		return -1;
	handover->record = record_new(handover, id);
	request = request_new(handover);
	handover->coordinator.child.stop = stop_flag();
	if (agent_start(&handover->coordinator, session, "coordinator", err) < 0)
		return -1;
	handover->invitation =
		agent_call(&handover->coordinator, request, clock_now() + REPLY_S, err);
	if (!handover->invitation)
		return explain_failure(handover, err);
	handover->join = (struct handover_join){ handover->attempt->train, handover->record,
						 handover->invitation, stop_flag() };
	return fanout_all(handover->sessions->count, handover->attempt->launched.fanout,
			  join_training, handover, stop_flag(), err);
}

static void disconnect_hosts(struct handover *handover)
{
	agent_release(&handover->coordinator);
	json_free(TAKE(handover->record));
	json_free(TAKE(handover->invitation));
}

/* Sends the run directory, and commits once this machine has recorded where the run is. */
static int transfer(struct handover *handover, struct error *err)
{
	struct train *train = handover->attempt->train;
	const struct process *process = &handover->coordinator.child.process;
	SCOPED(mirror_release)
	struct mirror mirror = {
		.stream = { process->out, process->in, visit_wait,
			    .arg = handover->sessions->entries[handover->first].ssh },
		.root = train->rundir.path,
		.pins = ".dstrain-for-coordinator"
	};
	int status;

	control_resize(train->server, NULL, NULL);
	if (train->outputs) {
		outputs_end(train->outputs, OUTPUT_STOPPED, "", NULL);
		outputs_finish(train->outputs, handover->sessions, NULL);
		backup_list_held(outputs_backup(train->outputs), &mirror.omitted);
	}
	metrics_close(TAKE(train->metrics), NULL);
	run_file_remove(mirror.root, RUNDIR_ENDING);
	mirror_select(&mirror, MIRROR_DEFINITION | MIRROR_RESULTS);
	words_add(&mirror.patterns, RUNDIR_CHECKPOINTS "/step-%" PRIu64, train->restore.step);
	words_add(&mirror.patterns, RUNDIR_CHECKPOINTS "/step-%" PRIu64, train->restore.best.step);
	status = mirror_send(&mirror, err);
	mirror_unpin(&mirror);
	if (status < 0 || output_receive(&mirror.stream, err) < 0)
		return explain_failure(handover, err);
	notify_record(handover->record, "notify", train->flags->notify);
	notify_record(handover->record, "alert", train->flags->alert);
	json_add_real(handover->record, "alert_after_s", train->flags->alert_s);
	if (rundir_sync(&train->rundir, err) < 0 ||
	    run_file_write_json(mirror.root, RUNDIR_UNATTENDED, handover->record, err) < 0)
		return -1;
	output_send(&mirror.stream, OUTPUT_END, NULL, err); /* following shows if it has arrived */
	child_wait(&handover->coordinator.child, clock_now() + REPLY_S);
	if (train->pool)
		fanout_each(train->pool->members.count, train->flags->fanout, join_spare,
			    &handover->join);
	return 1;
}

static void log_handover(const struct json *record)
{
	const char *host = json_get_text(record, "coordinator"),
		   *copy = json_get_text(record, "copy");

	log_info("this machine may now sleep: '%s' coordinates the run%s%s%s", host,
		 copy ? ", and '" : " and has its only copy", copy ? copy : "",
		 copy ? "' keeps a copy" : "");
	log_info("to recover the run on another machine: dstrain resume --from %s %s",
		 shell_quote(host).text, shell_quote(json_get_text(record, "name")).text);
}

static int check_hosts(const struct host_sessions *sessions, struct error *err)
{
	for (size_t i = 0; i < sessions->count; i++) {
		const struct host_session *session = &sessions->entries[i];

		if (!session->ssh || ssh_is_batch(session->ssh))
			return error_set(err, "'%s' %s", session->host->name,
					 session->ssh ? "is part of a batch job"
						      : "is this machine");
	}
	return 0;
}

/* A host that all others can connect to becomes the coordinator, if possible one without an owner.
 */
static int hand_over(void *arg, struct host_sessions *sessions, struct error *err)
{
	struct handover handover = { .attempt = arg, .sessions = sessions };
	struct train *train = handover.attempt->train;
	struct error why;
	bool is_possible = check_hosts(sessions, &why) == 0;
	size_t owned = 0;
	int status = 0;

	while (owned < sessions->count && sessions->entries[owned].host->owner.given)
		owned++;
	for (size_t i = 0; is_possible && !status && i < sessions->count && i < CANDIDATES; i++) {
		handover.first = (owned + i) % sessions->count;
		handover.second = handover.first == 0 && sessions->count > 1;
		if (connect_hosts(&handover, i == 0 ? &why : err) == 0)
			status = transfer(&handover, err);
		else if (stop_signal())
			status = error_set(err, "aborted");
		if (status > 0)
			log_handover(handover.record);
		disconnect_hosts(&handover);
	}
	if (status == 0) {
		log_warn("the run cannot be unattended and depends on this machine, because %s%s",
			 why.text,
			 is_possible ? "; one of the first hosts must accept connections from all "
				       "others, on one more port than it has slots"
				     : "");
		train->role = ROLE_ATTENDED;
		train->hooks.launch = NULL;
		if (!train->elastic)
			owners_warn(&train->hosts, job_kind(&train->load->job)->synchronises);
	}
	return status < 0 ? error_prefix(err, "cannot hand the run over") : status;
}

static void prepare_attempt(void *arg, struct attempt *attempt)
{
	(void)arg;
	attempt->launched.handover = (struct launch_handover){ .start = hand_over, .arg = attempt };
}

void handover_enable(struct train *train, struct train_flags *flags, const char *run_dir)
{
	SCOPED_JSON struct json *record =
		run_dir ? run_file_json(run_dir, RUNDIR_UNATTENDED) : NULL;

	if (!flags->unattended && !record)
		return;
	flags->unattended = true;
	flags->abandon_s = flags->orphans_s > 0 ? flags->orphans_s
						: json_get_real(record, "abandon_s", ABANDON_S);
	flags->orphans_s = 0;
	train->role = ROLE_HANDING_OVER;
	train->hooks = (struct train_hooks){ .launch = prepare_attempt, .arg = train };
}
