/* Relays a coordinator's status and events to this machine, and stop requests back. */
#include "cmd/unattended/follower.h"

#include <math.h>
#include <signal.h>

#include "cmd/cli/train_flags.h"
#include "cmd/train/attempt/detach.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/backlog.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define BACKLOG_S 5.0 /* longest wait of a command for the results of a live run */

bool follower_is_gone(struct follower *follower)
{
	if (!follower->gone.text[0] &&
	    rundir_check(&follower->follow->rundir, &follower->gone) == 0)
		return false;
	control_server_end_log(follower->follow->server);
	follower->leaves = true;
	return true;
}

void follower_detach(struct follower *follower)
{
	struct follow *follow = follower->follow;
	SCOPED_FREE char *log = NULL;

	if (!follower->flags->detach || follow->is_detached || follow->mode == FOLLOW_CHANGED ||
	    follower_is_gone(follower))
		return;
	follow->is_detached = true;
	log = rundir_file(&follow->rundir, RUNDIR_LOG);
	control_server_end_log(follow->server);
	detach_begun(follow->rundir.path, log);
	if (follow->mode == FOLLOW_COLLECTED)
		log_level_set(LOG_INFO);
}

bool follower_is_silent(const struct follower *follower)
{
	return clock_wall() > follower->status_time + FOLLOWER_STALE_S;
}

void follower_status(void *arg, struct json *out)
{
	const struct follower *follower = arg;
	const char *problem = follower->reported.text;
	struct error stale;

	for (const char *key = NULL;
	     follower->status && (key = json_next_key(follower->status, key));)
		if (!json_get(out, key))
			json_copy_member(out, follower->status, key);
	json_copy_member(out, follower->record, "coordinator");
	json_copy_member(out, json_get(follower->record, "result"), "started");
	if (follower->was_live)
		json_add_real(out, "collected_s", clock_now() - follower->reached);
	if (problem[0] && follower->reported.kind == ERROR_WRITE)
		json_add_text(out, "unsaved", problem);
	if (follower->status && follower->is_connected && !follower_is_silent(follower))
		return;
	json_remove(out, "ranks");
	if (follower->is_connected ? follower->result || follower->visit.mirror.is_final
				   : follower->has_ended && !problem[0]) {
		json_add_text(out, "state", "stopping");
		return;
	}
	error_set(&stale, "the coordinator on '%s' is not responding",
		  json_get_text(follower->record, "coordinator"));
	json_add_text(out, "state",
		      follower->is_connected && follower_is_silent(follower) ? "silent"
									     : "unattended");
	json_add_text(out, "stale", problem[0] ? problem : stale.text);
	if (follower->status)
		json_add_real(out, "stale_s", clock_wall() - follower->status_time);
}

void follower_stop(void *arg, double grace_s, bool now)
{
	struct follower *follower = arg;

	json_free(follower->stop);
	follower->stop = control_client_request("stop");
	json_add_real(follower->stop, "grace_s", grace_s);
	json_add_bool(follower->stop, "now", now);
	follower->is_stop_sent = false;
	follower->stop_time = clock_now();
}

void follower_take_signals(struct follower *follower)
{
	for (int signal; (signal = stop_take());) {
		follower->signal = follower->signal ? follower->signal : signal;
		follower->leaves |= signal != SIGINT;
		if (signal == SIGINT)
			follower_stop(follower, NAN,
				      follower->stop && clock_now() < follower->stop_time + 1);
	}
	stop_forget();
}

/* Warns if the newest work has long been on the coordinator alone. */
static void check_second(struct follower *follower)
{
	struct json *status = follower->status;
	const struct json *second = json_get(status, SAFE_COPY_SECOND);
	double newest = json_get_real(json_get(status, "backup"), "home_time", 0);
	double copied = json_get_real(second, "time", 0), age_s;
	struct alerts *alerts = &follower->alerts;
	struct error why;

	json_remove(status, "backup");
	if (copied >= newest || !json_get_text(follower->record, "copy") || follower->copied == 0) {
		follower->copied = clock_wall();
		follower->warned_s = 0;
	}
	age_s = clock_wall() - fmax(follower->copied, copied);
	error_set(&why, "the copy on '%s' is out of date: %s",
		  json_get_text_or(follower->record, "copy", ""),
		  json_get_text_or(second, "problem", "the transfer is slow"));
	if (age_s > alert_patience(alerts) || json_get(second, "problem"))
		json_add_text(status, SAFE_COPY_WARNING, why.text);
	if (age_s > fmax(alert_patience(alerts), 2 * follower->warned_s)) {
		follower->warned_s = age_s;
		log_warn("%s", why.text);
		alert_raise(alerts, ALERT_BACKUP, why.text);
	}
}

/* Adds its age to an event that was missed. Otherwise, an age only means that the clocks differ. */
static void date_missed(const struct follower *follower, struct json *event)
{
	double age_s = clock_wall() - json_get_real(event, "time", 0);
	SCOPED_FREE char *text = NULL;

	if (age_s < FOLLOWER_STALE_S || clock_now() > follower->regained + FOLLOWER_STALE_S)
		return;
	text = xasprintf("%s (this happened %s ago)", json_get_text_or(event, "message", ""),
			 units_show_seconds(round(age_s)).text);
	json_add_text(event, "message", text);
}

static void take_message(struct follower *follower, struct json *message)
{
	struct control_server *server = follower->follow->server;
	const char *alert = follower->alerts.command;

	if (!follower->status || follower_is_silent(follower))
		follower->regained = clock_now();
	if (json_has_text(message, "kind", "status")) {
		recruiter_update(&follower->recruiter, message);
		json_free(follower->status);
		follower->status = json_clone(message);
		if (follower_is_silent(follower) && !json_get(message, "stale"))
			follower->is_stop_sent = false; /* the request may have been dropped */
		follower->status_time = clock_wall() - json_get_real(message, "stale_s", 0);
		check_second(follower);
		return;
	}
	if (json_has_text(message, "kind", "result")) {
		json_free(follower->result);
		follower->result = json_clone(message);
		return;
	}
	if (json_has_text(message, "kind", "event")) {
		if (json_get_real(message, "time", 0) <= follower->event_time)
			return;
		follower->event_time = json_get_real(message, "time", 0);
		json_add_text(message, "run_dir", follower->follow->rundir.path);
		date_missed(follower, message);
		if (alert)
			alert_run(alert, message);
	}
	if (json_has_text(message, "kind", "picture") && json_get_text(message, "narrow") && server)
		control_server_progress(server, json_get_text_or(message, "full", ""),
					json_get_text(message, "narrow"));
	else
		control_server_send(server, message);
	if (!follower->flags->detach)
		live_view_show(&follower->view, message);
}

static void send_request(struct follower *follower, struct json *request)
{
	json_print(request, 0, &follower->watch.input);
	buf_add(&follower->watch.input, "\n", 1);
	json_free(request);
}

void follower_exchange(struct follower *follower)
{
	struct child *watch = &follower->watch;
	struct control_client lines = { .fd = watch->process.out, .in = watch->output };
	struct json *message;
	int got;

	if (follower->stop && !follower->is_stop_sent)
		send_request(follower, json_clone(follower->stop));
	follower->is_stop_sent = true;
	if (clock_now() > follower->asked + FOLLOWER_STATUS_S && !watch->input.length) {
		send_request(follower, control_client_request("status"));
		follower->asked = clock_now();
	}
	child_send(watch);
	for (; (got = control_client_next(&lines, 0, &message, IGNORE_ERROR)) > 0;
	     json_free(message))
		take_message(follower, message);
	watch->output = lines.in;
	if (got < 0)
		child_release(watch);
	else if (follower->follow->mode == FOLLOW_COLLECTED &&
		 (follower->status || follower->visit.is_live) &&
		 clock_now() > follower->reached + BACKLOG_S)
		follower_detach(follower);
}

int follower_tick(void *arg, double seconds, struct error *err)
{
	struct follower *follower = arg;

	follower_take_signals(follower);
	if (!follower_is_gone(follower))
		backlog_retry(err);
	control_server_poll(follower->follow->server);
	if (follower->watch.process.ops)
		follower_exchange(follower);
	if (follower->leaves)
		return error_set(err, "interrupted");
	return seconds > 0 ? visit_wait(follower->visit.session.ssh, seconds, err) : 0;
}

int follower_attach(struct follower *follower)
{
	struct process agent = { 0 };
	struct json *request;
	int status;

	if (follower->watch.process.ops)
		return 0;
	heartbeat_away(follower->heartbeat);
	status = visit_serve(&follower->visit, "watch", &agent, &follower->why);
	heartbeat_back(follower->heartbeat);
	if (status < 0)
		return -1;
	request = control_client_request("attach");
	json_add_bool(request, "history",
		      follower->follow->mode == FOLLOW_STARTED && !follower->status);
	follower->watch.process = agent;
	follower->is_stop_sent = false;
	send_request(follower, request);
	return 0;
}
