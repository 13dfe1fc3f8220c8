/* Exchanges lines of JSON with a dstrain command on each of several hosts, in parallel. */
#include "lib/provision/dialogue.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/process_run.h"
#include "lib/system/stop.h"

#define END_S 2.0 /* for the command to exit at the end of its input */

enum { GLANCE_MS = 200 };

/* Consumes the complete lines of the command's stderr. */
static void dialogue_relay(const char *host, struct buf *text)
{
	size_t prefix = strlen(DIALOGUE_STATUS);
	const char *end;

	while (text->length && (end = memchr(text->data, '\n', text->length))) {
		size_t length = (size_t)(end - text->data);

		if (strncmp(text->data, DIALOGUE_STATUS, prefix) == 0)
			log_status_relay(host, text->data + prefix, length - prefix);
		buf_consume(text, length + 1);
	}
}

/* Sends `request`, and reads until `reply` ends with a newline and contains `awaited`. */
static int dialogue_exchange(struct dialogue *dialogue, size_t i, const struct buf *request,
			     const char *awaited, struct buf *reply, struct error *err)
{
	struct process *process = &dialogue->processes[i];
	size_t sent = 0;

	while (!reply->length || reply->data[reply->length - 1] != '\n' ||
	       !strstr(buf_text(reply), awaited)) {
		struct pollfd polls[] = {
			{ .fd = process->out, .events = POLLIN },
			{ .fd = process->err, .events = POLLIN },
			{ .fd = sent < request->length ? process->in : -1, .events = POLLOUT },
		};
		ssize_t written = 0;

		if (stop_signal())
			return error_set(err, "interrupted");
		if (process->out < 0)
			return error_set(err, "dstrain exited or the connection was lost");
		poll(polls, ARRAY_SIZE(polls), GLANCE_MS);
		if (polls[0].revents)
			process_read(&process->out, reply, PROCESS_READ_BYTES);
		if (polls[1].revents) {
			process_read(&process->err, &dialogue->logs[i], PROCESS_READ_BYTES);
			dialogue_relay(dialogue->hosts->entries[i].name, &dialogue->logs[i]);
		}
		if (polls[2].revents)
			written = write(process->in, request->data + sent, request->length - sent);
		if (written < 0 && errno != EAGAIN && errno != EINTR)
			file_close(&process->in);
		sent += written > 0 ? (size_t)written : 0;
	}
	return 0;
}

static int dialogue_start(struct dialogue *dialogue, size_t i, struct error *err)
{
	return host_session_start(&dialogue->sessions.entries[i], dialogue->command,
				  &dialogue->processes[i], err);
}

/* A request that is sent before the greeting could be consumed by the remote shell. */
static int dialogue_greet(void *arg, size_t i, struct error *err)
{
	struct dialogue *dialogue = arg;
	const struct host *host = &dialogue->hosts->entries[i];
	struct buf none = { 0 }, text = { 0 };
	int status;

	if (dialogue->status[i] < 0)
		return 0;
	if (!host->local && dialogue_start(dialogue, i, err) < 0)
		return -1;
	status = dialogue_exchange(dialogue, i, &none, dialogue->greeting, &text, err);
	buf_release(&text);
	return status < 0 ? error_prefix(err, "host '%s'", host->name) : 0;
}

static int dialogue_ask_one(void *arg, size_t i, struct error *err)
{
	struct dialogue *dialogue = arg;
	struct buf request = { 0 }, reply = { 0 };

	if (dialogue->status[i] < 0)
		return 0;
	json_print(dialogue->messages[i], 0, &request);
	buf_addf(&request, "\n");
	json_free(dialogue->messages[i]);
	dialogue->messages[i] = NULL;
	if (dialogue_exchange(dialogue, i, &request, "", &reply, err) == 0)
		dialogue->messages[i] = json_parse(reply.data, reply.length, err);
	buf_release(&request);
	buf_release(&reply);
	return dialogue->messages[i]
		       ? 0
		       : error_prefix(err, "host '%s'", dialogue->hosts->entries[i].name);
}

/* A host keeps its first failure. */
static void dialogue_each(struct dialogue *dialogue, fanout_action *action)
{
	size_t count = dialogue->hosts->count;
	int *status = xcalloc(count, sizeof(*status));
	struct error *errors = xcalloc(count, sizeof(*errors));

	fanout(count, dialogue->width, action, dialogue, status, errors, NULL);
	for (size_t i = 0; i < count; i++)
		if (status[i] < 0) {
			dialogue->status[i] = -1;
			dialogue->errors[i] = errors[i];
		}
	free(status);
	free(errors);
}

void dialogue_open(struct dialogue *dialogue, const struct provision_files *files)
{
	size_t count = dialogue->hosts->count;

	dialogue->processes = xcalloc(count, sizeof(*dialogue->processes));
	dialogue->messages = xcalloc(count, sizeof(struct json *));
	dialogue->logs = xcalloc(count, sizeof(*dialogue->logs));
	dialogue->status = xcalloc(count, sizeof(*dialogue->status));
	dialogue->errors = xcalloc(count, sizeof(*dialogue->errors));
	host_sessions_open(&dialogue->sessions, dialogue->hosts, files, dialogue->width,
			   dialogue->status, dialogue->errors);
	for (size_t i = 0; i < count; i++) /* a local process ends with the thread that starts it */
		if (dialogue->hosts->entries[i].local && dialogue->status[i] == 0)
			dialogue->status[i] = dialogue_start(dialogue, i, &dialogue->errors[i]);
	dialogue_each(dialogue, dialogue_greet);
}

void dialogue_ask(struct dialogue *dialogue)
{
	dialogue_each(dialogue, dialogue_ask_one);
	log_status(1, "");
}

void dialogue_close(struct dialogue *dialogue)
{
	double deadline = clock_now() + (stop_signal() ? 0 : END_S);
	struct process_status ended;

	for (size_t i = 0; i < dialogue->hosts->count; i++)
		if (dialogue->processes[i].ops)
			file_close(&dialogue->processes[i].in);
	for (size_t i = 0; i < dialogue->hosts->count; i++) {
		struct process *process = &dialogue->processes[i];

		if (process->ops && !process_wait(process, deadline, &ended))
			process_kill(process, SIGKILL);
		process_release(process);
		buf_release(&dialogue->logs[i]);
		json_free(dialogue->messages[i]);
	}
	host_sessions_release(&dialogue->sessions);
	free(dialogue->processes);
	free(dialogue->messages);
	free(dialogue->logs);
	free(dialogue->status);
	free(dialogue->errors);
}
