/* Starts keepers on the hosts that a coordinator lacks. */
#include "cmd/unattended/recruiter.h"

#include <stdatomic.h>
#include <stdio.h>

#include "cmd/cli/network_flags.h"
#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/variables.h"
#include "cmd/train/state/train_files.h"
#include "cmd/train/train_setup.h"
#include "cmd/unattended/handover.h"
#include "cmd/unattended/keepers.h"
#include "cmd/unattended/record.h"
#include "cmd/unattended/visit.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/run_file.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/thread.h"

#define LOOK_S	0.05
#define AGAIN_S 3.0
#define REPLY_S 30.0

/* A host must get the same files as the others. */
static int load_run(struct recruiter *recruiter, struct error *err)
{
	static const struct train_flags flags = { .fanout = 1 };
	const char *dir = recruiter->rundir->path, *work = json_get_text(recruiter->record, "work");
	SCOPED_FREE char *recipe = path_join(dir, RUNDIR_RECIPE);
	struct train *train = &recruiter->loaded;
	char files[DIGEST_HEX];

	recruiter->load =
		(struct job_load){ .trained = json_get_bool(recruiter->record, "trained", true),
				   .recorded = true };
	*train = (struct train){ &flags, &recruiter->load, visit_hosts(dir),
				 .rundir = *recruiter->rundir };
	if (job_load(train->load, recipe, &flags.job) < 0)
		return error_set(err, "%s", buf_text(&train->load->problems.text));
	if (variables_resolve(&train->variables, train->load, err) < 0 ||
	    train_files_resume(train, err) < 0)
		return -1;
	snprintf(train->files.workdir.id, WORKDIR_ID, "%s", work);
	handover_digest(files, &train->files);
	if (!json_has_text(recruiter->record, "files", files))
		return error_set(err, "dstrain or the run's files have changed on this machine");
	recruiter->train = train;
	return 0;
}

/* A keeper that was only cut off returns by itself. Returns 1, 0, or -1 if the login fails. */
static int lacks_keeper(struct recruiter *recruiter, const struct host *host, struct error *err)
{
	SCOPED_FREE char *script =
		xasprintf("for f in $(grep -lsxzF DSTRAIN_RUN=%s /proc/[0-9]*/environ); do grep "
			  "-qsxz keeper ${f%%/*}/cmdline && exit 1; done; exit 0",
			  json_get_text(recruiter->record, "mark"));
	struct ssh_command command = { .command = script,
				       .timeout_s = REPLY_S,
				       .stop = &recruiter->stop };
	SCOPED(host_session_release) struct host_session session = { 0 };
	SCOPED_BUF struct buf output = { 0 };

	if (host->local)
		return 0;
	if (ssh_connect_anew(&session.ssh, host, &recruiter->stop, err) < 0)
		return -1;
	return ssh_run(session.ssh, &command, &output, IGNORE_ERROR) == 0;
}

static int recruit(struct recruiter *recruiter, const char *name, struct error *err)
{
	SCOPED(hosts_release) struct hosts hosts = visit_hosts(recruiter->rundir->path);
	SCOPED_JSON struct json *request = control_client_request("invitation"), *invitation = NULL;
	const struct host *host = visit_host_named(&hosts, name);
	int lacks = host ? lacks_keeper(recruiter, host, err) : 0;

	if (lacks <= 0)
		return lacks;
	if (!recruiter->train && load_run(recruiter, err) < 0) {
		recruiter->stop = 1;
		log_warn("hosts cannot join until the run is stopped and resumed: %s", err->text);
		return 0;
	}
	if (!(invitation = visit_ask(&hosts, recruiter->record, request, err)))
		return -1;
	return handover_join(&(struct handover_join){ recruiter->train, recruiter->record,
						      invitation, &recruiter->stop },
			     host, err);
}

/* Thread function. */
static void *recruiter_main(void *arg)
{
	for (struct recruiter *recruiter = arg; !recruiter->stop;) {
		SCOPED_JSON struct json *lost = atomic_exchange(&recruiter->lost, NULL);
		struct json *errors = json_object_new();
		struct error err;

		for (size_t i = 0; i < json_size(lost); i++) {
			const char *name = json_get_text_or(json_at(lost, i), "host", "");

			if (json_has_text(json_at(lost, i), "error", KEEPERS_ABSENT) &&
			    recruit(recruiter, name, &err) < 0 && !recruiter->stop) {
				log_warn_lines(err.text, LOG_ONCE);
				json_add_text(errors, name, err.text);
			}
		}
		json_free(atomic_exchange(&recruiter->news, errors));
		for (double due = clock_now() + AGAIN_S; clock_now() < due && !recruiter->stop;)
			clock_sleep(LOOK_S);
	}
	return NULL;
}

/* The coordinator knows only that a host is not connected. */
static void explain_lost(struct recruiter *recruiter, struct json *status)
{
	const struct json *lost = json_get(status, "lost");
	struct json *explained = json_array_new();

	if (recruiter->news) {
		json_free(recruiter->errors);
		recruiter->errors = atomic_exchange(&recruiter->news, NULL);
	}
	for (size_t i = 0; i < json_size(lost); i++) {
		struct json *host = json_clone(json_at(lost, i));
		const char *error =
			json_get_text(recruiter->errors, json_get_text_or(host, "host", ""));

		if (error && json_has_text(host, "error", KEEPERS_ABSENT))
			json_add_text(host, "error", error);
		json_add(explained, NULL, host);
	}
	json_add(status, "lost", explained);
}

void recruiter_update(struct recruiter *recruiter, struct json *status)
{
	if (json_size(json_get(status, "lost")) == 0)
		return;
	json_free(atomic_exchange(&recruiter->lost, json_clone(json_get(status, "lost"))));
	explain_lost(recruiter, status);
	if (!recruiter->runs)
		recruiter->runs = thread_start(&recruiter->thread, recruiter_main, recruiter,
					       IGNORE_ERROR) == 0;
}

int recruiter_resize(void *recruiter, const struct json *question, struct error *err)
{
	const struct recruiter *own = recruiter;
	const char *spec = json_get_text(question, "hosts"), *dir = own->rundir->path;
	SCOPED(hosts_release) struct hosts given = { 0 }, known = visit_hosts(dir);
	SCOPED_JSON struct json *request = json_clone(question), *reply = NULL;
	SCOPED_JSON struct json *terms = run_file_json(dir, RUNDIR_ELASTIC);
	struct members members = { .lists = &(struct members_list){ .hosts = known },
				   .list_count = 1 };
	struct json *list = json_add_array(request, "members");
	const char *coordinator = json_get_text(own->record, "coordinator");
	SCOPED_FREE struct host *hosts = NULL;
	SCOPED_BUF struct buf pool = { 0 }, former = { 0 };
	struct hosts next;

	if (spec && network_flags_hosts(&given, spec, err) < 0)
		return -1;
	network_flags_keep_numbers(&given, dir, NULL);
	next = members_complete(&members, &given, spec && !file_exists(spec));
	hosts = next.entries;
	for (size_t i = 0; i < given.count; i++) {
		if (hosts[i].local)
			return error_set(err, "this machine cannot train in an unattended run");
		record_add_host(list, &hosts[i]);
	}
	/* New settings that do not lead to the coordinator are refused. */
	reply = visit_ask(visit_host_named(&next, coordinator) ? &next : &known, own->record,
			  request, err);
	if (!reply)
		return -1;
	record_resize(dir, request);
	hosts_print(&next, &pool);
	hosts_print(&known, &former);
	if (spec &&
	    (rundir_write(own->rundir, RUNDIR_FORMER, former.data, former.length, err) < 0 ||
	     rundir_write(own->rundir, RUNDIR_POOL, pool.data, pool.length, err) < 0))
		return -1;
	if (!terms)
		return 0;
	json_copy_member(terms, request, "ranks");
	return run_file_write_json(dir, RUNDIR_ELASTIC, terms, err);
}

void recruiter_release(struct recruiter *recruiter)
{
	recruiter->stop = 1;
	if (recruiter->runs)
		pthread_join(recruiter->thread, NULL);
	json_free(recruiter->lost);
	json_free(recruiter->news);
	json_free(recruiter->errors);
	recruiter->loaded.rundir = (struct rundir){ 0 }; /* it is borrowed */
	train_release(&recruiter->loaded);
	job_load_release(&recruiter->load);
}
