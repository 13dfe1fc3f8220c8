/*
 * The service `coordinator`: drives a run from one of its hosts, with the same code as the
 * orchestrator. It reaches the hosts through their keepers instead of SSH.
 *
 * The starting machine sends a request and receives an invitation (keepers.h). It then starts the
 * keepers, sends the run directory (mirror.h), receives END, and commits with END.
 */
#include <math.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/variables.h"
#include "cmd/train/attempt/attempt.h"
#include "cmd/train/attempt/detach.h"
#include "cmd/train/drive.h"
#include "cmd/train/elastic/elastic.h"
#include "cmd/train/plan/train_plan.h"
#include "cmd/train/state/train.h"
#include "cmd/unattended/keepers.h"
#include "cmd/unattended/mirror.h"
#include "cmd/unattended/record.h"
#include "cmd/unattended/services.h"
#include "cmd/unattended/store.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/outputs/outputs.h"
#include "lib/provision/upload/upload_agent.h"
#include "lib/provision/upload/upload_sources.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/safe_copy.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_proxy.h"
#include "lib/system/backlog.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/thread.h"
#include "runtime/agent/address.h"
#include "runtime/agent/service.h"
#include "runtime/job/conflicts.h"

#define PRESENT_S 10.0 /* the starting machine counts as present for so long after a request */
#define QUORUM_S  8.0  /* and a quorum lasts so long; together less than a follower waits */
#define LOOK_S	  0.05

#define SPOOL_BYTES (UINT64_C(1) << 30) /* of each log and metrics file */

enum { LAST_TRIES = 3 }; /* to copy the final results */

struct coordinator {
	struct json *request, *invitation;
	const struct json *record; /* in the request */
	struct train_flags flags;
	struct job_load load;
	struct train train;
	struct keepers *keepers;
	_Atomic double quorum_time;

	/* For a run that is not elastic. */
	struct supervise_elastic hooks;
	struct error owned; /* why an owner needs a host; empty: none does */

	/* For the thread that keeps the copy. */
	struct host second_host; /* has only a name; NULL: there is no copy */
	struct host_session second;
	struct child copier;
	struct mirror copy;
	atomic_bool has_ended;
};

static void ignore_loss(void *arg, const struct host *host, bool is_reachable, const char *why)
{
	(void)arg;
	log_debug("lost '%s'%s: %s", host->name, is_reachable ? "" : ", which is unreachable", why);
}

static void yield_host(void *arg, const struct host *host, const char *why)
{
	struct coordinator *coordinator = arg;

	(void)host;
	if (coordinator->owned.text[0])
		return;
	error_set(&coordinator->owned, "%s", why);
	kill(getpid(), SIGTERM);
}

/* Nobody may be there to resume a fixed run soon, so its workers keep their weights after a loss.
 */
static void adjust_attempt(void *arg, struct attempt *attempt)
{
	struct coordinator *coordinator = arg;
	const struct job *job = &coordinator->load.job;
	struct launch *launch = &attempt->launched;

	launch->coordinator = coordinator->train.coordinator;
	if (coordinator->train.elastic)
		return;
	if (!coordinator->train.begun)
		launch->recipe = json_get_text(coordinator->request, "recipe");
	if (job_kind(job)->has_checkpoints && job_allows(job, FEATURE(ELASTIC)))
		launch->survivors = &coordinator->train.survivors;
	if (launch->supervise.programs || launch->survivors)
		launch->supervise.elastic = &coordinator->hooks;
}

static void end_attempt(void *arg, struct attempt *attempt)
{
	struct coordinator *coordinator = arg;

	if (!coordinator->train.elastic)
		attempt_save(&coordinator->train, true);
	if (coordinator->owned.text[0] && attempt->end != SUPERVISE_DONE) {
		attempt->end = SUPERVISE_LOST;
		attempt->err = coordinator->owned;
	}
}

/* The starting machine may reach hosts that have lost their keepers. */
static void record_ending(void *arg, bool lacks_hosts)
{
	struct train *train = &((struct coordinator *)arg)->train;
	SCOPED_JSON struct json *ending = json_object_new();
	struct error err;

	json_add_bool(ending, "again", lacks_hosts);
	if (train->outputs) {
		outputs_finish(train->outputs, &(struct host_sessions){ 0 }, train->server);
		outputs_add_collected(train->outputs, json_add_object(ending, "collected"));
	}
	if (run_file_write_json(train->rundir.path, RUNDIR_ENDING, ending, &err) < 0)
		log_warn("%s", err.text);
}

/* Thread function; see record_margin. */
static void *watch_quorum(void *arg)
{
	for (struct coordinator *coordinator = arg; !coordinator->has_ended; clock_sleep(1))
		if (!coordinator->second_host.name ||
		    store_idle(json_get_text(coordinator->record, "store")) < PRESENT_S ||
		    keepers_reach(coordinator->keepers, coordinator->second_host.name) ||
		    record_margin(coordinator->record, keepers_reach, coordinator->keepers) > 0)
			coordinator->quorum_time = clock_now();
	return NULL;
}

static const char *check_quorum(void *arg)
{
	const struct coordinator *coordinator = arg;

	if (clock_now() < coordinator->quorum_time + QUORUM_S)
		return NULL;
	return "the coordinator is cut off from its copy, the starting machine and half of the "
	       "hosts";
}

static int take_resize(void *arg, const struct json *request, struct error *err)
{
	struct train *train = arg;
	SCOPED(hosts_release) struct hosts hosts = record_hosts(json_get(request, "members"));

	if (elastic_change(train->elastic, request, &hosts, false, err) < 0)
		return -1;
	record_resize(train->rundir.path, request);
	return 0;
}

/* Unlike visit_wait, this goes on after a request to stop. */
static int await_second(void *arg, double seconds, struct error *err)
{
	if (seconds < 2 ||
	    (seconds < STORE_STALL_S && (ssh_is_reachable(arg) || ssh_is_reachable(arg))))
		return 0;
	return error_set(err, "the host is not responding");
}

/* Returns as mirror_receive does. */
static int copy_round(struct coordinator *coordinator, struct error *err)
{
	struct output_stream *stream = &coordinator->copy.stream;
	struct child *copier = &coordinator->copier;

	if (!copier->process.ops) {
		if (await_second(coordinator->second.ssh, 2, err) < 0 ||
		    ssh_start_service(coordinator->second.ssh, "agent copy", &copier->process,
				      err) < 0)
			return -1;
		*stream = (struct output_stream){ copier->process.out, copier->process.in,
						  await_second, .arg = coordinator->second.ssh };
	}
	if (mirror_send(&coordinator->copy, err) == 0 && output_receive(stream, err) == OUTPUT_END)
		return wire_get_u8(&stream->payload);
	if (child_wait(copier, clock_now() + 1) && copier->errors.length)
		error_set(err, "%s", child_quote(&copier->errors));
	child_release(copier);
	output_stream_release(stream);
	*stream = (struct output_stream){ 0 };
	return -1;
}

/* After a round, the second host has at least the work that the store had before it. */
static int update_second(struct coordinator *coordinator, struct error *err)
{
	SCOPED_JSON struct json *facts = json_object_new();
	int status;

	json_copy_member(facts, coordinator->record, "coordinator");
	json_copy_member(facts, coordinator->record, "copy");
	if (json_get_text(coordinator->record, "command"))
		json_copy_member(facts, coordinator->record, "command");
	safe_copy_add(facts, coordinator->copy.root);
	if ((status = copy_round(coordinator, err)) < 0)
		json_add_text(facts, "problem", err->text);
	else if (json_get(json_get(facts, "backup"), "home_time"))
		json_add_real(facts, "time",
			      json_get_real(json_get(facts, "backup"), "home_time", 0));
	if (status <= 0)
		run_file_write_json(coordinator->copy.root, STORE_SECOND, facts, IGNORE_ERROR);
	return status;
}

static double checkpoints_changed(const struct coordinator *coordinator)
{
	SCOPED_FREE char *path = rundir_file(&coordinator->train.rundir, RUNDIR_CHECKPOINTS);
	struct stat status;

	return stat(path, &status) == 0
		       ? (double)status.st_mtim.tv_sec + 1e-9 * (double)status.st_mtim.tv_nsec
		       : 0;
}

/* A new checkpoint shortens the pause, but still leaves half of the link to training. */
static void pause_copies(const struct coordinator *coordinator, double began, double changed)
{
	double ended = clock_now(), round_s = ended - began;

	while (!coordinator->has_ended && clock_now() < ended + mirror_pause(round_s) &&
	       (clock_now() < ended + round_s || checkpoints_changed(coordinator) == changed))
		clock_sleep(LOOK_S);
}

/* Thread function: keeps the copy up to date, and stops a run that is abandoned. */
static void *tend_store(void *arg)
{
	struct coordinator *coordinator = arg;
	const char *store = coordinator->train.rundir.path;
	double limit_s = json_get_real(coordinator->record, "abandon_s", INFINITY);
	struct error err, logged = { 0 };

	for (int tries_left = LAST_TRIES; tries_left > 0;) {
		double began = clock_now(), changed = checkpoints_changed(coordinator);
		bool is_last = coordinator->has_ended;
		int status = coordinator->second.ssh ? update_second(coordinator, &err) : 0;

		if (is_last)
			tries_left = status != 0 ? tries_left - 1 : 0;
		if (status < 0 && strcmp(err.text, logged.text) != 0) {
			log_warn("cannot update the copy of the run on '%s', will try again: %s",
				 json_get_text(coordinator->record, "copy"), err.text);
			logged = err;
		}
		if (store_idle(store) > limit_s && !stop_signal()) {
			log_warn("stopping, because no machine has followed the run for %s",
				 units_show_seconds(limit_s).text);
			kill(getpid(), SIGTERM);
		}
		pause_copies(coordinator, began, changed);
	}
	return NULL;
}

static void add_target(struct json *targets, struct host_endpoint at)
{
	struct json *target = json_add_object(targets, NULL);

	json_add_text(target, "address", at.address);
	json_add_count(target, "port", at.port);
}

/* Creates the store, and replies with the invitation. */
static int coordinator_listen(struct coordinator *coordinator, struct error *err)
{
	const struct json *record = coordinator->record, *request = coordinator->request;
	struct json *reply = coordinator->invitation = json_object_new();
	struct json *targets = json_add_array(reply, "targets");
	struct hosts *hosts = &coordinator->train.hosts;
	char key[DIGEST_HEX], secret[DIGEST_HEX];
	struct host_endpoint own, public;
	int listener;

	if (detach_service(err) < 0 || upload_key(key, err) < 0 || upload_key(secret, err) < 0 ||
	    store_create(&coordinator->train.rundir, json_get_text(record, "store"),
			 json_get_text(record, "name"), err) < 0 ||
	    address_listen(&listener, request, reply, err) < 0)
		return -1;
	own = (struct host_endpoint){ json_get_text_or(reply, "address", ""),
				      (uint16_t)json_get_count(reply, "port", 0) };
	*hosts = record_hosts(json_get(request, "hosts"));
	public = host_public(&hosts->entries[json_get_count(request, "first", 0)],
			     json_get_text(request, "public"), own.port);
	add_target(targets, own);
	if (public.port && public.address[0] && strcmp(own.address, public.address) != 0)
		add_target(targets, public);
	json_add_text(reply, "key", key);
	json_add_text(reply, "secret", secret);
	json_copy_member(reply, request, "patience_s");
	stop_install(true);
	coordinator->keepers = keepers_new(listener, reply, err);
	return coordinator->keepers ? service_send(STDOUT_FILENO, json_clone(reply)) : -1;
}

/* Keepers complete the workers' plans. Planning needs only pretrained weights, from the cache. */
static void take_files(struct coordinator *coordinator)
{
	static struct provision_file program;
	struct train *train = &coordinator->train;
	size_t count;
	SCOPED_FREE char ***paths = job_files(&train->load->job, &count);

	train->files = (struct provision_files){ .entries = &program,
						 .count = 1,
						 .ports = train->load->job.params.port,
						 .sources = upload_sources_new(),
						 .routes = routes_new(false),
						 .open = keepers_open,
						 .open_arg = coordinator->keepers };
	if (json_get(coordinator->request, "relayed"))
		train->files.routes->network.relayed =
			json_clone(json_get(coordinator->request, "relayed"));
	snprintf(train->files.workdir.id, WORKDIR_ID, "%s",
		 json_get_text(coordinator->record, "work"));
	for (size_t i = 0; i < count; i++) {
		const char *digest =
			json_get_text(json_get(coordinator->request, "digests"), *paths[i]);

		if (!digest)
			continue;
		free(*paths[i]);
		*paths[i] = xasprintf("%s/../../data/%s", train->rundir.path, digest);
	}
}

/* Replaces the hosts of the first attempt by all hosts. Spare ones get their keepers later. */
static int take_pool(struct coordinator *coordinator, struct error *err)
{
	const struct json *list = json_get(coordinator->record, "hosts");
	struct train *train = &coordinator->train;

	hosts_release(&train->hosts);
	train->hosts = record_hosts(list);
	train->subset.elastic = true;
	coordinator->flags.job.ranks = xstrdup(json_get_text(coordinator->record, "ranks"));
	if (train_subset_open(&train->subset, false, err) < 0 || elastic_open(train, err) < 0)
		return -1;
	for (size_t i = 0; i < json_size(list); i++)
		if (json_get_bool(json_at(list, i), "spare", false))
			members_lose(train->subset.members, json_get_text(json_at(list, i), "name"),
				     false, KEEPERS_ABSENT);
	control_resize(train->server, take_resize, train);
	control_invitation(train->server, coordinator->invitation);
	coordinator->quorum_time = clock_now();
	return thread_start_detached(watch_quorum, coordinator, err);
}

/* Restores the state in which the starting machine had prepared the attempt. */
static int coordinator_load(struct coordinator *coordinator, struct error *err)
{
	const struct json *request = coordinator->request;
	struct train *train = &coordinator->train;
	SCOPED_FREE char *recipe = rundir_file(&train->rundir, RUNDIR_RECIPE);
	SCOPED_FREE char *log = rundir_file(&train->rundir, RUNDIR_COORDINATOR_LOG);

	if (job_load(train->load, recipe, &train->flags->job) < 0 && !train->load->resolved.count)
		return error_set(err, "%s", buf_text(&train->load->problems.text));
	problems_release(&train->load->problems); /* about paths of the starting machine */
	variables_resolve(&train->variables, train->load, err); /* only to mask the secrets */
	train->subset = (struct train_subset){ .load = train->load, .hosts = &train->hosts };
	train->privacy.unprotected = json_get_bool(request, "unprotected", false);
	train->snapshot.source.directory = xstrdup(train->rundir.path);
	train->coordinator = json_get_text(coordinator->record, "coordinator");
	take_files(coordinator);
	train_find_checkpoint(train, err);
	if (train->restore.step != json_get_count(request, "step", 0))
		return error_prefix(err, "the checkpoint has not arrived intact");
	if (json_get_count(request, "best_step", 0) == 0)
		train->restore.best = (struct best){ 0 };
	if (train_plan_adopt(train, request, err) < 0)
		return -1;
	train->server = control_server_open(train->rundir.path, log, err);
	if (!train->server)
		return -1;
	if (json_get_text(coordinator->record, "copy")) {
		coordinator->second_host.name = xstrdup(json_get_text(coordinator->record, "copy"));
		coordinator->second.host = &coordinator->second_host;
		if (keepers_open(coordinator->keepers, &coordinator->second, err) < 0)
			return -1;
	}
	return json_get_text(coordinator->record, "ranks") ? take_pool(coordinator, err) : 0;
}

static int limit_handover(void *arg, double seconds, struct error *err)
{
	(void)arg;
	return seconds < 5 * STORE_STALL_S ? 0 : error_set(err, "the handover has timed out");
}

static int coordinator_receive(struct coordinator *coordinator, struct error *err)
{
	SCOPED(mirror_release)
	struct mirror mirror = { .stream = { STDIN_FILENO, STDOUT_FILENO, .waits = limit_handover },
				 .root = coordinator->train.rundir.path };

	mirror_select(&mirror, MIRROR_DEFINITION | MIRROR_RESULTS | MIRROR_CHECKPOINTS);
	if (mirror_receive(&mirror, err) != 0 || coordinator_load(coordinator, err) < 0 ||
	    run_file_write_json(mirror.root, RUNDIR_UNATTENDED, coordinator->record, err) < 0)
		return -1;
	if (output_send(&mirror.stream, OUTPUT_END, NULL, err) == 0 &&
	    output_receive(&mirror.stream, err) == OUTPUT_END)
		return 0;
	run_file_remove(mirror.root, RUNDIR_UNATTENDED);
	return -1;
}

static int coordinator_run(struct coordinator *coordinator, struct error *err)
{
	struct train *train = &coordinator->train;
	pthread_t thread;

	store_touch(train->rundir.path);
	backlog_limit(SPOOL_BYTES);
	coordinator->copy.root = train->rundir.path;
	coordinator->copy.pins = ".dstrain-for-copy";
	mirror_select(&coordinator->copy, MIRROR_ALL);
	if (thread_start(&thread, tend_store, coordinator, err) < 0)
		return -1;
	detach_begun("started", "/dev/null");
	train_launch(train);
	elastic_free(train->elastic);
	survivors_release(&train->survivors);
	coordinator->has_ended = true;
	pthread_join(thread, NULL);
	return 0;
}

/* The thread of the keepers uses the state until the process ends. */
int coordinator_main(void)
{
	static struct coordinator coordinator;
	const struct json *request = coordinator.request = service_receive();
	struct error err;
	int status;

	coordinator.record = json_get(request, "record");
	if (!coordinator.record)
		return -1;
	coordinator.flags =
		(struct train_flags){ .fanout = json_get_count(coordinator.record, "fanout", 1),
				      .grace_s = json_get_real(coordinator.record, "grace_s", 0),
				      .alert_s = json_get_real(request, "alert_s", 0),
				      .patience_s = json_get_real(request, "patience_s", 0) };
	coordinator.load = (struct job_load){
		.trained = true, .recorded = true, .alone = true, .described = true
	};
	coordinator.hooks = (struct supervise_elastic){ .lost = ignore_loss,
							.owned = yield_host,
							.arg = &coordinator };
	coordinator.train = (struct train){ .flags = &coordinator.flags,
					    .load = &coordinator.load,
					    .hooks = { adjust_attempt, end_attempt, check_quorum,
						       record_ending, &coordinator },
					    .role = ROLE_COORDINATING };
	file_keep_user_umask((unsigned)json_get_count(request, "umask", 077));
	status = coordinator_listen(&coordinator, &err) < 0 ||
				 coordinator_receive(&coordinator, &err) < 0
			 ? -1
			 : coordinator_run(&coordinator, &err);
	if (status < 0)
		log_error("%s", err.text);
	store_close(&coordinator.train.rundir);
	return status;
}
