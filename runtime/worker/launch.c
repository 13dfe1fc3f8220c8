/*
 * A rank that runs a program of the user's instead of training: dstrain run --launch. Programs find
 * each other by the variables that torchrun sets; this process only starts its own, passes on a
 * request to stop, and reports how it ends.
 */
#define _GNU_SOURCE /* memfd_create, sigabbrev_np */
#include "runtime/worker/launch.h"

#include <inttypes.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "lib/system/process.h"
#include "lib/system/sock.h"
#include "runtime/agent/address.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/job/job.h"
#include "runtime/script/ddp.h"
#include "runtime/script/group.h"
#include "runtime/script/modules.h"
#include "runtime/worker/capture.h"
#include "runtime/worker/interpreter.h"
#include "runtime/worker/interrupt.h"
#include "runtime/worker/rank.h"
#include "runtime/worker/stand_in.h"

#define LOOK_S	0.2  /* interval of looking for a request to stop, and whether it is suspended */
#define AGREE_S 1.0  /* longest wait until all workers know of a stop */
#define DEFER_S 11.0 /* longest wait until the scripts have reached the same step */

/* Below the kernel's ephemeral ports, so that no connection takes the reserved port between its
 * release and the start of the program. */
enum { FIRST_PORT = 20000, LAST_PORT = 29999 };

struct launched {
	const struct rank *rank;
	struct launch_adoption *adoption; /* may be NULL */
	const char *name;		  /* of the program */
	struct process process;
	struct capture capture;
	struct interrupt interrupt;
	struct stand_ins stand_ins;
	int cause; /* the memory file that dstrain/_cause.py writes; -1: none */
	char *kills_file;
	uint64_t kills; /* before it started */
	bool stopping;	/* it has been asked to exit */
	bool suspended;
};

/* On all addresses, as programs listen. */
static int listen_anywhere(int *listener, uint16_t port, struct error *err)
{
	return sock_listen(listener, "::", &port, err) == 0
		       ? 0
		       : sock_listen(listener, "0.0.0.0", &port, err); /* without IPv6 */
}

/* Starts at a random port, as several runs may start at once. */
int launch_reserve(struct rank *rank, const char *range, uint16_t *port, struct error *err)
{
	unsigned low, high, drawn;
	struct error why;

	if (rank->rank != 0)
		return 0;
	sock_ports(range, &low, &high);
	if (low == 0) {
		low = FIRST_PORT;
		high = LAST_PORT;
	}
	if (random_bytes(&drawn, sizeof(drawn), err) < 0)
		return -1;
	for (unsigned i = 0; i <= high - low; i++) {
		*port = (uint16_t)(low + (drawn % (high - low + 1) + i) % (high - low + 1));
		if (listen_anywhere(&rank->listener, *port, &why) == 0)
			return 0;
	}
	return error_set(
		err,
		"%s; the transport.port range must include a free port for the launched programs",
		why.text);
}

static void add_count(struct opt_texts *environment, const char *name, size_t value)
{
	words_add(environment, "%s=%zu", name, value);
}

static void add_unless_set(struct opt_texts *environment, const char *name, const char *value)
{
	if (!getenv(name))
		words_add(environment, "%s=%s", name, value);
}

/* Numbers of ranks and hosts. Ranks are numbered host by host. */
static void add_ranks(struct opt_texts *environment, const struct rank *rank)
{
	const struct net_peer *peers = rank->env->peers;
	uint32_t world = rank->env->plan->world;
	size_t host = 0, hosts = 0, here = rank_count_local(rank, world);

	for (uint32_t i = 0; i < world; i++) {
		hosts += i == 0 || strcmp(peers[i].host, peers[i - 1].host) != 0;
		if (i == rank->rank)
			host = hosts - 1;
	}
	add_count(environment, "RANK", rank->rank);
	add_count(environment, "WORLD_SIZE", world);
	add_count(environment, "LOCAL_RANK", rank_count_local(rank, rank->rank));
	add_count(environment, "LOCAL_WORLD_SIZE", here);
	add_count(environment, "GROUP_RANK", host);
	if (!getenv("NODE_RANK")) /* the hosts file may set it */
		add_count(environment, "NODE_RANK", host);
	add_count(environment, "GROUP_WORLD_SIZE", hosts);
	add_count(environment, "ROLE_RANK", rank->rank);
	add_count(environment, "ROLE_WORLD_SIZE", world);
	if (rank->env->job->params.threads)
		add_count(environment, "OMP_NUM_THREADS", rank->env->job->params.threads);
	else if (!getenv("OMP_NUM_THREADS"))
		add_count(environment, "OMP_NUM_THREADS",
			  limit_cpus() > here ? limit_cpus() / here : 1);
}

/* Libraries that look for an address of their own often find one that other hosts cannot reach. */
static void add_interface(struct opt_texts *environment, const struct rank *rank)
{
	SCOPED_FREE char *interface = address_interface(rank->env->peers[rank->rank].address);

	if (interface && !rank->env->plan->loopback_allowed) {
		/* NCCL would otherwise match a prefix. */
		SCOPED_FREE char *exact = xasprintf("=%s", interface);

		add_unless_set(environment, "GLOO_SOCKET_IFNAME", interface);
		add_unless_set(environment, "NCCL_SOCKET_IFNAME", exact);
	}
}

/* True if there is a device file of a GPU or another accelerator. */
static bool has_accelerator(void)
{
	static const char *const files[] = {
		"/dev/accel",	       "/dev/accel0",	  "/dev/davinci_manager",
		"/dev/dri/renderD128", "/dev/dxg",	  "/dev/kfd",
		"/dev/neuron0",	       "/dev/nvhost-gpu", "/dev/nvidiactl",
	};

	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (file_exists(files[i]))
			return true;
	return false;
}

/* Makes Python programs read the run's snapshot, and join dstrain if they are adopted. Launched
 * programs must start even without a cache. */
static int add_modules(struct opt_texts *environment, const struct rank *rank, struct error *err)
{
	SCOPED_FREE char *modules = modules_install(rank->rank, err);

	if (!modules && job_kind(rank->env->job)->runs_python)
		return -1;
	if (!modules) {
		log_warn("Python programs will import the current source files instead of the "
			 "copies saved at the start of the run: %s",
			 err->text);
		return 0;
	}
	modules_variables(environment, modules, rank->env->job);
	if (job_adopts(rank->env->job)) /* for the scripts of interpreter.c */
		words_add(environment, "DSTRAIN_STARTUP=%s/startup", modules);
	return 0;
}

/* With an agent's store, every rank connects to MASTER_PORT, which is how a PyTorch that bypasses
 * dstrain's process group is detected. */
static void add_rendezvous(struct opt_texts *environment, const struct launched *launched)
{
	const struct launch_adoption *adoption = launched->adoption;
	const struct rank_env *env = launched->rank->env;

	words_add(environment, "MASTER_ADDR=%s", adoption ? "127.0.0.1" : env->peers[0].address);
	add_count(environment, "MASTER_PORT",
		  adoption ? adoption->master_port : env->peers[0].port);
	words_add(environment, "TORCHELASTIC_USE_AGENT_STORE=%s", adoption ? "True" : "False");
	if (!adoption)
		return;
	words_add(environment, "DSTRAIN_WORKER=%s", adoption->socket);
	if (job_uses_nccl(env->job))
		words_add(environment, "DSTRAIN_NCCL=all");
}

/* Saves the variables that torchrun would set, since a wrapper may change them before it calls
 * torchrun. A torchrun without dstrain's hooks would train independently on each rank, so it gets
 * an invalid default that explains the problem. See runtime/script/dstrain/_launchers.py. */
static void add_for_launchers(struct opt_texts *environment)
{
	struct buf saved = { 0 };

	buf_addf(&saved, "DSTRAIN_RENDEZVOUS=");
	for (size_t i = 0; i < environment->count; i++) {
		const char *entry = environment->values[i];

		if (strstr(entry, "RANK=") || strstr(entry, "WORLD_SIZE=") ||
		    strstr(entry, "MASTER_"))
			buf_addf(&saved, "%s ", entry);
	}
	words_take(environment, buf_take(&saved));
	words_add(environment,
		  "PET_MONITOR_INTERVAL=dstrain cannot adapt this launcher; extend "
		  "PYTHONPATH instead of replacing it, as in PYTHONPATH=.:$PYTHONPATH");
}

/* For dstrain/_ddp/shares.py and dstrain/_ddp/recovery.py. */
static void add_rules(struct opt_texts *environment, const struct rank_env *env)
{
	if (env->plan->shares[0] && env->plan->world > 1)
		words_add(environment, "DSTRAIN_SHARES=%s", env->plan->shares);
	if (job_continues(env->job))
		words_add(environment, "DSTRAIN_CONTINUES=%s",
			  env->plan->restores ? "restore" : "1");
}

static struct opt_texts environment_of(const struct launched *launched)
{
	const struct rank *rank = launched->rank;
	struct opt_texts environment = { 0 };

	add_ranks(&environment, rank);
	add_interface(&environment, rank);
	add_rendezvous(&environment, launched);
	if (launched->adoption) {
		add_for_launchers(&environment);
		add_rules(&environment, rank->env);
		words_add(&environment, "DSTRAIN_CAUSE=/proc/%d/fd/%d", (int)getpid(),
			  launched->cause);
	}
	words_add(&environment, "ROLE_NAME=default");
	words_add(&environment, "TORCHELASTIC_RUN_ID=%016" PRIx64, rank->env->plan->job);
	add_count(&environment, "TORCHELASTIC_RESTART_COUNT", rank->env->plan->restarts);
	add_count(&environment, "TORCHELASTIC_MAX_RESTARTS",
		  rank->env->plan->restartable ? rank->env->job->params.max_restarts : 0);
	add_unless_set(&environment, "TORCH_NCCL_ASYNC_ERROR_HANDLING", "1");
	add_unless_set(&environment, "PYTHONUNBUFFERED", "1"); /* for the log */
	if (!has_accelerator()) /* Accelerate ignores the other ranks, unless this is set */
		add_unless_set(&environment, "ACCELERATE_USE_CPU", "true");
	return environment;
}

static int start(struct launched *launched, struct error *err)
{
	const struct rank *rank = launched->rank;
	const struct launch_params *params = &rank->env->job->launch;
	SCOPED(opt_texts_release) struct opt_texts environment = environment_of(launched);
	SCOPED_FREE char **argv = xcalloc(params->command.count + 1, sizeof(*argv));
	struct process_joining program = { .argv = argv,
					   .directory = params->directory,
					   .passed = -1 };

	for (size_t i = 0; i < params->command.count; i++)
		argv[i] = params->command.values[i];
	launched->name = argv[0];
	launched->kills_file = limit_kills_file();
	launched->kills = file_number(launched->kills_file, LIMIT_KILLS_KEY);
	if ((rank->env->job->snapshot || rank->env->job->params.inputs.count ||
	     job_has_outputs(rank->env->job) || launched->adoption) &&
	    add_modules(&environment, rank, err) < 0)
		return -1;
	if (interpreter_path(&environment, rank->env->job, err) < 0)
		return -1;
	words_add(&environment, "DSTRAIN_PROGRAM=%d-%u-%016" PRIx64, (int)getpid(), rank->rank,
		  rank->env->plan->job);
	program.mark = environment.values[environment.count - 1];
	program.environment = environment.values;
	if (stand_ins_make(&launched->stand_ins, argv, rank->env->job, err) < 0)
		return -1;
	if (launched->adoption && rank->rank == 0) {
		if (capture_start(&launched->capture, rank->env->outbox, err) < 0)
			return -1;
		program.outputs = launched->capture.writers;
	}
	return process_start_joining(&launched->process, &program, err);
}

/* First lets the other workers learn of the stop, or they would take this exit for a failure. */
static void request_exit(struct launched *launched, struct gate *gate)
{
	double deadline = clock_now() + AGREE_S;

	while (!gate_closes(gate) && clock_now() < deadline)
		clock_sleep(AGREE_S / 100);
	launched->stopping = true;
	deadline = clock_now() + (launched->suspended ? 0 : DEFER_S);
	while (launched->adoption && ddp_note_stop(launched->adoption->ddp, DDP_STOP_PENDING) &&
	       !launched->rank->hurries && clock_now() < deadline)
		clock_sleep(AGREE_S / 100);
	interrupt_begin(&launched->interrupt, process_pid(&launched->process),
			launched->adoption ? launched->adoption->script : 0);
}

static void report_suspension(struct launched *launched)
{
	const struct rank *rank = launched->rank;
	bool suspended = !launched->stopping && process_is_stopped(&launched->process);

	if (suspended == launched->suspended)
		return;
	launched->suspended = suspended;
	outbox_send_number(rank->env->outbox, CONTROL_SUSPENDED, rank->rank,
			   suspended ? (uint64_t)process_pid(&launched->process) : 0);
}

static void note_collective(struct activity *activity, struct group_service *service)
{
	if (!service || !group_service_is_busy(service))
		activity->collective = 0;
	else if (activity->collective < activity->since)
		activity->collective = clock_now();
}

static int judge_end(const struct launched *launched, const struct process_status *status,
		     struct error *err)
{
	const char *signal = sigabbrev_np(status->signal);
	uint64_t kills = file_number(launched->kills_file, LIMIT_KILLS_KEY);
	char cause[sizeof(err->text)] = "";

	if (launched->stopping || (status->exited && status->code == 0))
		return 0;
	if (status->exited && pread(launched->cause, cause, sizeof(cause) - 1, 0) > 0)
		return error_set(err, "'%s' exited with status %d after %s", launched->name,
				 status->code, cause);
	if (status->exited)
		return error_set(err, "'%s' exited with status %d", launched->name, status->code);
	error_set(err, "'%s' was killed by SIG%s%s", launched->name, signal ? signal : "?",
		  status->signal == SIGKILL && kills != launched->kills
			  ? "; probably out of memory: the OOM killer ran at that time"
			  : "");
	if (status->signal == SIGKILL && job_continues(launched->rank->env->job))
		err->kind = ERROR_KILLED;
	return -1;
}

/* Returns once the program has ended. Any hold is a request to stop. */
static int attend(struct launched *launched, struct rank *rank, struct error *err)
{
	struct gate *gate = &rank->gate;
	struct process_status status;

	while (!process_wait(&launched->process, clock_now() + LOOK_S, &status)) {
		report_suspension(launched);
		if (launched->adoption)
			note_collective(&rank->activity, launched->adoption->service);
		if (launched->stopping)
			interrupt_continue(&launched->interrupt);
		else if (gate_is_interrupted(gate))
			request_exit(launched, gate);
		else if (launched->adoption && launched->adoption->failed)
			return 0; /* the caller has the reason */
		if (launched->adoption && launched->stopping)
			ddp_note_stop(launched->adoption->ddp,
				      rank->hurries ? DDP_STOP_URGENT : DDP_STOP_SIGNALLED);
	}
	if (launched->adoption) /* it may have lost a peer that was stopped first */
		launched->stopping |= gate_is_interrupted(gate);
	if (launched->stopping && (!status.exited || status.code != 0))
		outbox_send_text(rank->env->outbox, CONTROL_REPORT, rank->rank,
				 "{\"interrupted\": true}");
	return judge_end(launched, &status, err);
}

int launch_run(struct rank *rank, struct launch_adoption *adoption, struct error *err)
{
	SCOPED(file_close) int cause = memfd_create("dstrain-cause", MFD_CLOEXEC);
	struct launched launched = { .rank = rank, .adoption = adoption, .cause = cause };
	int status = start(&launched, err);

	if (status == 0)
		status = attend(&launched, rank, err);
	if (adoption)
		adoption->stopped = launched.stopping;
	stand_ins_release(&launched.stand_ins);
	process_release(&launched.process);
	capture_release(&launched.capture);
	interrupt_release(&launched.interrupt);
	free(launched.kills_file);
	return status;
}

void *launch_main(void *arg)
{
	struct rank *rank = arg;
	struct error err;

	memory_wipe(rank->key, sizeof(rank->key));
	file_close(&rank->listener); /* before any program starts, which may connect to it */
	rank_await_start(rank, NULL);
	activity_waits(&rank->activity); /* otherwise it would be reported as still starting */
	if (launch_run(rank, NULL, &err) == 0)
		rank_done(rank, 0);
	else
		rank_fail(rank, NULL, &err);
	return NULL;
}
