/* Runs the Python modules in lib/provision/environment. They travel in a shell script, together
 * with the request, so that they need no files. */
#include "lib/provision/environment_call.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/shell.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/host_session.h"
#include "lib/system/log.h"
#include "lib/system/process_run.h"

#define EMBED(name) ".incbin \"lib/provision/environment/" name "\"\n.byte 0\n"

/* start.sh, then the modules in the order of `names`. */
extern const char environment_files[];
/* clang-format off */
__asm__(".section .rodata\n.globl environment_files\nenvironment_files:\n"
	EMBED("start.sh")
	EMBED("tools.py")
	EMBED("pylock.py")
	EMBED("sources.py")
	EMBED("host.py")
	EMBED("wheels.py")
	EMBED("variants.py")
	EMBED("home.py")
	".previous\n");
/* clang-format on */

/* Each module follows those that it imports, and the last one handles the request. */
static const char *const names[] = { "tools",  "pylock",   "sources", "host",
				     "wheels", "variants", "home" };

enum { HOST_MODULES = 4, POLL_MS = 100, ERROR_TAIL = 400 };

static const char loader[] = "import json, sys, types\n"
			     "call = json.load(open(3, encoding=\"utf-8\"))\n"
			     "for name, text in call[\"modules\"].items():\n"
			     "    module = sys.modules[name] = types.ModuleType(name)\n"
			     "    exec(compile(text, name + \".py\", \"exec\"), vars(module))\n"
			     "sys.modules[\"tools\"].serve(module.handle, call[\"request\"])\n";

struct call {
	const char *host; /* prefix of messages; NULL: none */
	struct process process;
	struct buf script, output, errors;
	struct json *result; /* the line with the reply or the error */
};

/* Sets the variables that start.sh expects. */
static void add_variables(const struct json *request, struct buf *script)
{
	const struct json *record = json_get(request, "record");
	const char *uv = json_get_text(json_get(record, "sent_uv"), "digest");
	const char *version = json_get_text(record, "python");
	bool may_ask = !json_get_bool(request, "local", true) &&
		       !json_get(json_get(record, "supplied"), "uv");

	host_cache_script(&(struct host){ 0 }, "cache", script);
	buf_addf(script, "sent_uv=%s may_ask=%s version=", uv ? uv : "", may_ask ? "yes" : "");
	shell_add_word(script, version ? version : "");
	buf_addf(script, "\n");
}

/* The shell reads the braces as a whole, which leaves its stdin to Python. */
static void write_script(struct json *request, size_t count, struct buf *script)
{
	struct json *call = json_object_new(), *modules = json_object_new();
	const char *text = environment_files;

	buf_addf(script, "{\necho\n");
	add_variables(request, script);
	for (size_t i = 0; i < count; i++) {
		text += strlen(text) + 1;
		json_add_text(modules, names[i], text);
	}
	json_add(call, "modules", modules);
	json_add(call, "request", request);
	buf_addf(script, "%sexec \"$python\" -ISc '%s' \"$cache\" 3<<'END'\n", environment_files,
		 loader);
	json_print(call, 0, script);
	buf_addf(script, "\nEND\n}\n");
	json_free(call);
}

/* Skips lines that are not JSON, such as a login banner. */
static void handle_line(struct call *call, size_t length)
{
	const char *host = call->host ? call->host : "", *colon = call->host ? ": " : "";
	struct error ignored;
	struct json *line = json_parse(call->output.data, length, &ignored);

	if (json_get_text(line, "info"))
		log_info("%s%s%s", host, colon, json_get_text(line, "info"));
	if (json_get_text(line, "warning"))
		log_warn("%s%s%s", host, colon, json_get_text(line, "warning"));
	if (!call->result && (json_get(line, "reply") || json_get_text(line, "error")))
		call->result = line;
	else
		json_free(line);
	buf_consume(&call->output, length + 1);
}

static void exchange(struct call *call)
{
	struct process *process = &call->process;
	struct pollfd polls[] = { { .fd = call->script.length ? process->in : -1,
				    .events = POLLOUT },
				  { .fd = process->out, .events = POLLIN },
				  { .fd = process->err, .events = POLLIN } };
	const char *end;

	if (poll(polls, ARRAY_SIZE(polls), POLL_MS) <= 0)
		return;
	if (polls[0].revents) {
		ssize_t length = write(process->in, call->script.data, call->script.length);

		if (length > 0)
			buf_consume(&call->script, (size_t)length);
		else if (errno != EAGAIN && errno != EINTR)
			buf_release(&call->script);
	}
	if (polls[1].revents)
		process_read(&process->out, &call->output, PROCESS_READ_BYTES);
	if (polls[2].revents)
		process_read(&process->err, &call->errors, PROCESS_READ_BYTES);
	while ((end = memchr(buf_text(&call->output), '\n', call->output.length)))
		handle_line(call, (size_t)(end - call->output.data));
}

static void explain(struct call *call, bool stopped, struct error *err)
{
	struct buf *errors = &call->errors;

	buf_flatten_tail(errors, ERROR_TAIL);
	if (call->result)
		error_set(err, "%s", json_get_text(call->result, "error"));
	else if (stopped)
		error_set(err, "interrupted");
	else
		error_set(err, "cannot prepare the environment: %s",
			  errors->length ? errors->data : "the process or its connection was lost");
	if (call->host)
		error_prefix(err, "%s", call->host);
}

struct json *environment_call(struct host_session *session, struct json *request,
			      const volatile int *stop, struct error *err)
{
	const struct host here = { .local = true };
	struct host_session home = { .host = &here };
	struct call call = { .host = session ? session->host->name : NULL };
	struct json *reply = NULL;

	write_script(request, session ? HOST_MODULES : ARRAY_SIZE(names), &call.script);
	if (host_session_shell(session ? session : &home, &call.process, err) == 0) {
		while (!call.result && !*stop && (call.process.out >= 0 || call.process.err >= 0))
			exchange(&call);
		if (json_get(call.result, "reply"))
			reply = json_clone(json_get(call.result, "reply"));
		else
			explain(&call, *stop, err);
		process_release(&call.process);
	}
	json_free(call.result);
	buf_release(&call.script);
	buf_release(&call.output);
	buf_release(&call.errors);
	return reply;
}
