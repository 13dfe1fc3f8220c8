/* Launches a run: connects to the hosts, provisions them, starts one worker per slot, and
 * supervises the workers until they exit. */
#include "lib/orchestrator/launch.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/manifest.h"
#include "lib/hosts/hosts.h"
#include "lib/hosts/ssh_config.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/orchestrator/stores.h"
#include "lib/orchestrator/survivors.h"
#include "lib/protocol/control.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/relay.h"
#include "lib/provision/outputs/outputs.h"
#include "lib/provision/provision.h"
#include "lib/provision/upload/provision_program.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/rundir.h"
#include "lib/system/digest.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/process.h"
#include "lib/system/stop.h"

enum { FAILURES_SHOWN = 20 };

/* Open files of the orchestrator, of an SSH session including its set-up, of a worker. */
enum { FILES_SELF = 24, FILES_HOST = 12, FILES_WORKER = 9 };

struct start {
	struct launch *launch;
	struct host_sessions sessions;
	struct channel *channels; /* [channel_count] */
	size_t channel_count;
	struct heartbeat *heartbeat; /* serves `channels` */
	char mark[17];		     /* marks the workers of the run; see struct host_session */
	char *rundir;		     /* see struct host_session */
	struct control_plan plan;    /* common to all workers; texts borrowed */
	size_t told;
	struct relays *relays; /* NULL: all ranks reach each other */
	char *relayed;	       /* of the last plan that was filled in */
	bool lost;	       /* hosts failed, and the run can continue without them */
	bool fresh;	       /* workers have to be started */
};

static void report_status(void *arg, struct json *out)
{
	(void)arg;
	json_add_text(out, "state", stop_signal() ? "stopping" : "starting");
}

/* Sets `err` to the first failure. Names the failed hosts if the run can continue without them. */
static void note_failures(struct start *start, const int *status, const struct error *errors,
			  struct error *err)
{
	const struct hosts *hosts = start->launch->hosts;
	const struct supervise_elastic *elastic = start->launch->supervise.elastic;

	for (size_t i = hosts->count; i-- > 0;)
		if (status[i] < 0)
			*err = errors[i];
	for (size_t i = 0; elastic && !stop_signal() && i < hosts->count; i++)
		if (status[i] < 0 && !start->sessions.refused) {
			elastic->lost(elastic->arg, &hosts->entries[i], false, errors[i].text);
			start->lost = true;
		}
}

/* Connects to all hosts; reports all that fail, not only the first. */
static int open_sessions(struct start *start, struct error *err)
{
	struct launch *launch = start->launch;
	size_t count = launch->hosts->count;
	SCOPED_FREE int *status = xcalloc(count, sizeof(*status));
	SCOPED_FREE struct error *errors = xcalloc(count, sizeof(*errors));
	const struct control_handlers handlers = { report_status, control_note_stop, NULL };
	size_t failed;

	start->sessions.entries = xcalloc(count, sizeof(*start->sessions.entries));
	for (size_t i = 0; i < count; i++) {
		start->sessions.entries[i].host = &launch->hosts->entries[i];
		if (launch->sessions)
			host_sessions_move(launch->sessions, &start->sessions.entries[i]);
		if (launch->survivors)
			host_sessions_move(&launch->survivors->sessions,
					   &start->sessions.entries[i]);
		start->sessions.entries[i].rundir = start->rundir;
	}
	start->sessions.again =
		launch->resumes || (launch->survivors && launch->survivors->mark[0]);
	start->sessions.admits = true;
	control_handlers(launch->supervise.server, &handlers);
	heartbeat_away(start->heartbeat); /* it serves control clients meanwhile */
	failed = provision_hosts(&start->sessions, launch->hosts, launch->files, launch->fanout,
				 status, errors);
	if (launch->outputs && !start->sessions.binary_only && failed == 0)
		failed = outputs_begin(launch->outputs, &start->sessions, status, errors);
	addresses_resolve(&start->sessions, launch->fanout);
	heartbeat_back(start->heartbeat);
	note_failures(start, status, errors, err);
	if (failed <= 1)
		return failed ? -1 : 0;
	for (size_t i = 0, shown = 0; i < count; i++)
		if (status[i] < 0 && shown++ < FAILURES_SHOWN)
			buf_addf(&launch->supervise.report, "  %s\n", errors[i].text);
	if (failed > FAILURES_SHOWN)
		buf_addf(&launch->supervise.report, "  and %zu more; see `dstrain hosts check`\n",
			 failed - FAILURES_SHOWN);
	return error_set(err, "%zu of %zu hosts cannot be used", failed, count);
}

/* Path of a worker's log, which the caller frees; NULL: none is kept. */
static char *log_of(const struct start *start, uint32_t first_rank)
{
	const struct rundir *rundir = start->launch->rundir;
	SCOPED_FREE char *name = xasprintf(RUNDIR_RANK_LOG, first_rank);

	return rundir ? rundir_file(rundir, name) : NULL;
}

static int start_one(struct start *start, struct host_session *session, struct channel *channel,
		     struct error *err)
{
	SCOPED_FREE char *log = log_of(start, channel->first_rank);
	struct process process = { .in = -1, .out = -1, .err = -1 };
	int status = host_session_start(session, "worker", &process, err);

	heartbeat_back(start->heartbeat); /* it serves this worker from here on */
	channel->process = process;
	if (status == 0)
		status = channel_open(channel, log, err);
	heartbeat_away(start->heartbeat);
	return status;
}

/* Starts the workers of host i one after another. */
static int start_host(void *arg, size_t i, struct error *err)
{
	struct start *start = arg;
	struct host_session *session = &start->sessions.entries[i];
	int status = 0;

	for (size_t k = 0; k < start->channel_count && status == 0; k++)
		if (start->channels[k].host == session->host && !start->channels[k].process.ops)
			status = start_one(start, session, &start->channels[k], err);
	return status;
}

/* Uses a worker of the last view, if there is one on this host. */
static int seat_survivor(struct start *start, const struct host *host, struct channel *channel,
			 uint32_t first_rank, struct error *err)
{
	struct survivors *survivors = start->launch->survivors;
	uint32_t slot = 0;
	SCOPED_FREE char *log = NULL;

	for (const struct channel *other = start->channels; other < channel; other++)
		slot += other->host == host ? other->ranks : 0;
	if (!survivors || !survivors_give_worker(survivors, host, slot, channel)) {
		channel->process.in = channel->process.out = channel->process.err = -1;
		channel->out.secret = true; /* the plan holds the run's key */
		channel->left = survivors;  /* it waits for a plan, too */
		start->fresh = true;
		return 0;
	}
	log = log_of(start, first_rank);
	return channel_renew(channel, log, err);
}

static int divide_state_source(struct start *start, struct error *err)
{
	struct control_plan *plan = &start->plan;

	plan->state_source.evaluated = start->launch->evaluated;
	plan->state_source.saved = start->launch->saved;
	if (survivors_divide(&plan->state_source, start->channels, start->channel_count,
			     plan->world, start->launch->replicated) == start->launch->inherited)
		return 0;
	start->lost = true;
	return error_set(err, "lost a worker that held the latest weights");
}

/* Ranks are numbered host by host, slot by slot. */
static int seat_all(struct start *start, struct error *err)
{
	const struct hosts *hosts = start->launch->hosts;
	uint32_t rank = 0;

	for (size_t i = 0; i < hosts->count; i++) {
		size_t slots = hosts->entries[i].slots;
		size_t workers = start->launch->threads ? 1 : slots;

		start->sessions.entries[i].mark = start->mark;
		for (size_t slot = 0; slot < workers; slot++) {
			struct channel *channel = &start->channels[start->channel_count++];
			const struct host_session *session = &start->sessions.entries[i];

			if (seat_survivor(start, session->host, channel, rank, err) < 0)
				return -1;
			channel->first_rank = rank;
			channel->ranks = (uint32_t)(slots / workers);
			channel->host = session->host;
			channel->ssh = session->ssh;
			channel->checksum = session->program ? session->program->checksum : NULL;
			channel->mark = start->mark;
			rank += channel->ranks;
		}
	}
	if (start->launch->survivors)
		survivors_release(start->launch->survivors);
	if (start->launch->sessions && !start->launch->probe) /* the plan has left these out */
		host_sessions_release(start->launch->sessions);
	return start->launch->inherited ? divide_state_source(start, err) : 0;
}

/* Starts the workers of all hosts at once, as each takes round trips. */
static int start_remote(struct start *start, struct error *err)
{
	const struct launch *launch = start->launch;
	size_t count = launch->hosts->count;
	SCOPED_FREE int *status = xcalloc(count, sizeof(*status));
	SCOPED_FREE struct error *errors = xcalloc(count, sizeof(*errors));
	size_t failed =
		fanout(count, launch->fanout, start_host, start, status, errors, stop_flag());

	note_failures(start, status, errors, err);
	return failed ? -1 : 0;
}

/* Starts all workers: those here from this thread, as their lives end with it; then the other
 * hosts'. Heartbeats continue if a host is slow. */
static int start_all(struct start *start, struct error *err)
{
	const struct hosts *hosts = start->launch->hosts;
	int status = 0;

	heartbeat_away(start->heartbeat);
	for (size_t i = 0; i < hosts->count && status == 0; i++)
		if (hosts->entries[i].local)
			status = start_host(start, i, err);
	if (status == 0 && start->fresh &&
	    hosts_remote(hosts)) /* local hosts have nothing left to start */
		status = start_remote(start, err);
	heartbeat_back(start->heartbeat);
	return status;
}

static char *text_or_empty(const char *text)
{
	static char empty[] = "";

	return text ? (char *)(uintptr_t)text : empty; /* texts of plans are never modified */
}

static void plan_add_host(struct control_plan *plan, const struct provision_files *files,
			  const struct host_sessions *sessions, size_t index)
{
	const struct host *host = sessions->entries[index].host;

	plan->ports = host->ports;
	plan->network = text_or_empty(host_session_network(&sessions->entries[index]));
	plan->data_addr = text_or_empty(host->data_addr);
	plan->dialled = text_or_empty(addresses_dialled(sessions, index));
	plan->towards = text_or_empty(addresses_towards(sessions, index));
	plan->cache_dir = text_or_empty(sessions->entries[index].cache_dir);
	for (size_t k = 0; k < plan->files; k++) {
		struct provision_file *file = &files->entries[1 + k];

		plan->digests[k] =
			file->prepared && !plan->cache_dir[0] ? file->local_digest : file->digest;
	}
	plan->work = text_or_empty(host->local ? files->snapshot : files->workdir.id);
	plan->store = text_or_empty(host->local ? files->store : NULL);
}

static void plan_of(void *arg, size_t i, struct control_plan *plan)
{
	struct start *start = arg;
	const struct channel *channel = &start->channels[i];
	const struct host *host = channel->host;
	size_t index = (size_t)(host - start->launch->hosts->entries);

	*plan = start->plan;
	plan->first_rank = channel->first_rank;
	plan->ranks = channel->ranks;
	plan->host_ranks = (uint32_t)host->slots;
	for (const struct host *before = start->launch->hosts->entries; before < host; before++)
		plan->host_first += (uint32_t)before->slots;
	plan->patience_s = host->patience_s;
	plan_add_host(plan, start->launch->files, &start->sessions, index);
	free(start->relayed);
	plan->relayed = start->relayed =
		relays_used(start->launch->files->routes, &start->sessions, index);
	if (++start->told == start->channel_count) /* all workers have their plan */
		memory_wipe(start->plan.key, sizeof(start->plan.key));
}

static int launch_hand_over(struct start *start, struct error *err)
{
	struct launch_handover *handover = &start->launch->handover;
	int status;

	heartbeat_away(start->heartbeat);
	status = handover->start(handover->arg, &start->sessions, err);
	heartbeat_back(start->heartbeat);
	handover->is_done = status > 0;
	return status;
}

static struct host_session *session_of(struct start *start, const struct channel *channel)
{
	return &start->sessions.entries[channel->host - start->launch->hosts->entries];
}

static void abandon_host(void *arg, const struct channel *channel)
{
	session_of(arg, channel)->is_dropped = true;
}

static int open_relay(void *arg, const struct channel *from, const struct channel *to,
		      const struct control_address *address, unsigned lost_mtu, uint16_t *port,
		      struct error *err)
{
	struct start *start = arg;
	const struct relay_request request = { .routes = start->launch->files->routes,
					       .from = session_of(start, from),
					       .to = session_of(start, to),
					       .address = address,
					       .via = start->launch->coordinator,
					       .lost_mtu = lost_mtu };

	if (!start->relays)
		start->relays = relays_new();
	return relays_add(start->relays, &request, port, err);
}

/* The `owner` of struct control_plan; the caller frees it. */
static char *owner_new(void)
{
	const char *job = getenv("DSTRAIN_QUEUE_JOB");
	SCOPED_FREE char *login = ssh_login_here();

	return xasprintf("%s %s %d", login, job && *job ? job : "-", (int)getpid());
}

static void plan_add_files(struct control_plan *plan, const struct provision_files *files)
{
	plan->schema = text_or_empty(files->schema);
	plan->files = (uint32_t)files->count - 1; /* without the program itself */
	plan->paths = xcalloc(files->count, sizeof(*plan->paths));
	plan->digests = xcalloc(files->count, sizeof(*plan->digests));
	for (size_t i = 1; i < files->count; i++)
		plan->paths[i - 1] =
			files->entries[i].input ? files->entries[i].input : files->entries[i].path;
	plan->owner = owner_new();
	plan->umask = 0777 & ~file_user_mode(0777);
}

static int make_plan(struct start *start, struct error *err)
{
	const struct launch *launch = start->launch;
	struct control_plan *plan = &start->plan;
	uint64_t mark;

	plan->recipe = text_or_empty(launch->recipe);
	plan_add_files(plan, launch->files);
	plan->start_step = launch->supervise.restore ? launch->supervise.restore->step : 0;
	if (launch->supervise.restore)
		plan->best = launch->supervise.restore->best;
	plan->view = 1;
	plan->elastic = launch->survivors;
	plan->loopback_allowed = launch->hosts->count == 1;
	if (launch->bench)
		plan->bench = *launch->bench;
	plan->probe = text_or_empty(launch->probe);
	plan->plan = text_or_empty(launch->plan);
	if (random_bytes(&mark, sizeof(mark), err) < 0 ||
	    random_bytes(plan->key, sizeof(plan->key), err) < 0)
		return -1;
	snprintf(start->mark, sizeof(start->mark), "%016" PRIx64, mark);
	if (launch->survivors && launch->survivors->mark[0]) /* they have it already */
		memcpy(start->mark, launch->survivors->mark, sizeof(start->mark));
	sscanf(start->mark, "%" SCNx64, &plan->run);
	plan->orphans_s = launch->orphans_s;
	plan->outlives = launch->outlives;
	plan->shares = launch->supervise.script.shares;
	plan->restarts = launch->restarts;
	plan->restores = launch->supervise.script.restores;
	plan->restartable = launch->supervise.script.restarts;
	return random_bytes(&plan->job, sizeof(plan->job), err);
}

static int check_hosts(const struct launch *launch, struct error *err)
{
	const struct hosts *hosts = launch->hosts;
	char what[64];

	if (launch->threads && (hosts->count > 1 || !hosts->entries[0].local))
		return error_set(err,
				 "transport 'inproc' runs all ranks in one local process; use "
				 "--hosts local:%zu, or another transport",
				 hosts_slots(hosts));
	if (hosts_slots(hosts) > UINT16_MAX)
		return error_set(err, "too many ranks: %zu; the limit is %d", hosts_slots(hosts),
				 UINT16_MAX);
	snprintf(what, sizeof(what), "%zu worker%s on %zu host%s", hosts_slots(hosts),
		 hosts_slots(hosts) == 1 ? "" : "s", hosts->count, hosts->count == 1 ? "" : "s");
	return limit_descriptors(FILES_SELF + FILES_HOST * hosts->count +
					 FILES_WORKER * hosts_slots(hosts),
				 what, err);
}

static enum output_moment moment_of(const struct supervise *supervision, enum supervise_end end,
				    const struct error *err)
{
	if (end == SUPERVISE_DONE)
		return OUTPUT_FINISHED;
	if (end == SUPERVISE_LOST || end == SUPERVISE_ABORTED ||
	    (end == SUPERVISE_FAILED && err->kind == ERROR_KILLED))
		return OUTPUT_KILLED;
	return end == SUPERVISE_STOPPED && supervision->script.exited_cleanly ? OUTPUT_STOPPED
									      : OUTPUT_INTERRUPTED;
}

static void leave_hosts(struct start *start, bool has_run)
{
	const struct launch *launch = start->launch;
	bool stays = launch->survivors || outputs_stay(launch->outputs);

	if (launch->outputs && !stays)
		outputs_finish(launch->outputs, &start->sessions, launch->supervise.server);
	if (has_run && !stays && provision_archive(launch->files))
		host_sessions_tidy(&start->sessions, &launch->files->workdir, launch->fanout);
	if (!launch->survivors)
		provision_remove_archive(&start->sessions, provision_archive(launch->files),
					 launch->fanout);
}

/* Leaves the connections to the next launch. */
static void return_sessions(struct start *start)
{
	struct host_sessions *kept = start->launch->sessions;

	for (size_t i = 0; i < kept->count; i++) {
		host_sessions_move(&start->sessions, &kept->entries[i]);
		kept->entries[i].mark = kept->entries[i].rundir = NULL;
	}
}

static enum supervise_end failed_start(const struct start *start, struct error *err)
{
	if (!stop_signal())
		return start->lost ? SUPERVISE_LOST : SUPERVISE_FAILED;
	error_set(err, "aborted by a request to stop while the workers started");
	return SUPERVISE_ABORTED;
}

static enum supervise_end launch_run(struct start *start, struct error *err)
{
	struct launch *launch = start->launch;
	struct supervise *supervision = &launch->supervise;
	enum supervise_end end;
	bool only_collects = false;

	if (open_sessions(start, err) < 0 || stop_signal() ||
	    (only_collects = outputs_only_collect(launch->outputs)) || seat_all(start, err) < 0 ||
	    (launch->handover.start && launch_hand_over(start, err) != 0) ||
	    start_all(start, err) < 0) {
		if (launch->handover.is_done)
			return SUPERVISE_DONE;
		end = only_collects && !stop_signal() ? SUPERVISE_DONE : failed_start(start, err);
	} else {
		supervision->plan_of = plan_of;
		supervision->arg = start;
		supervision->open_relay = open_relay;
		supervision->abandon = abandon_host;
		supervision->outputs = launch->outputs;
		supervision->world = start->plan.world;
		supervision->heartbeat = start->heartbeat;
		supervision->channels = start->channels;
		supervision->count = start->channel_count;
		if (supervision->stores)
			supervision->stores->sessions = &start->sessions;
		end = supervise(supervision, err);
	}
	if (launch->outputs)
		outputs_end(launch->outputs, moment_of(supervision, end, err),
			    end == SUPERVISE_LOST ? err->text : "", supervision->server);
	if (launch->probe && launch->sessions && end == SUPERVISE_DONE)
		return_sessions(start);
	else
		leave_hosts(start, supervision->channels || only_collects);
	return end;
}

static void release(struct start *start)
{
	memory_wipe(start->plan.key, sizeof(start->plan.key));
	relays_free(start->relays);
	heartbeat_free(start->heartbeat);
	if (start->launch->survivors && !start->launch->handover.is_done) {
		if (start->mark[0])
			memcpy(start->launch->survivors->mark, start->mark, sizeof(start->mark));
		survivors_take(start->launch->survivors, &start->sessions, start->channels,
			       start->channel_count);
	}
	for (size_t i = 0; i < start->channel_count; i++)
		channel_close(&start->channels[i]);
	host_sessions_release(&start->sessions);
	free(start->relayed);
	free(start->rundir);
	free(start->plan.owner);
	free(start->plan.paths);
	free(start->plan.digests);
	view_state_source_release(&start->plan.state_source);
	free(start->channels);
}

static int start_open(struct start *start, struct error *err)
{
	struct launch *launch = start->launch;

	launch->supervise.stop_deadline = INFINITY;
	if (check_hosts(launch, err) < 0)
		return -1;
	limit_core_dumps();
	start->channels = xcalloc(hosts_slots(launch->hosts), sizeof(*start->channels));
	start->rundir = launch->rundir ? rundir_id(launch->rundir) : NULL;
	start->heartbeat = heartbeat_new(start->channels, &start->channel_count,
					 launch->supervise.server, err);
	return start->heartbeat ? 0 : -1;
}

enum supervise_end launch_provision(struct launch *launch, struct error *err)
{
	struct start start = { .launch = launch, .sessions.binary_only = true };
	enum supervise_end end = SUPERVISE_DONE;

	if (start_open(&start, err) < 0 || open_sessions(&start, err) < 0 || stop_signal())
		end = failed_start(&start, err);
	for (size_t i = 0; i < start.sessions.count; i++)
		start.sessions.entries[i].rundir = NULL;
	/* Connections of waiting workers stay with the survivors, where no probe can close them. */
	if (end == SUPERVISE_DONE && !(launch->survivors && launch->survivors->count)) {
		*launch->sessions = start.sessions;
		start.sessions = (struct host_sessions){ 0 };
	}
	release(&start);
	return end;
}

enum supervise_end launch(struct launch *launch, struct error *err)
{
	struct start start = { .launch = launch,
			       .sessions.binary_only = launch->binary_only,
			       .plan.world = (uint32_t)hosts_slots(launch->hosts) };
	enum supervise_end end = SUPERVISE_FAILED;

	if (start_open(&start, err) == 0 && make_plan(&start, err) == 0)
		end = launch_run(&start, err);
	release(&start);
	return end;
}

void launch_put_constant(struct buf *out, const char *recipe, const struct provision_files *files,
			 const struct host_sessions *sessions, size_t index)
{
	struct control_plan plan = { .recipe = text_or_empty(recipe) };

	plan_add_files(&plan, files);
	plan_add_host(&plan, files, sessions, index);
	control_put_plan(out, &plan);
	free(plan.owner);
	free(plan.paths);
	free(plan.digests);
}
