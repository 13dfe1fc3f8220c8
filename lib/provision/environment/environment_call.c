/* Runs the Python modules in lib/provision/environment. They travel in a shell script, together
 * with the request, so that they need no files. */
#include "lib/provision/environment/environment_call.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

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
	EMBED("toml.py")
	EMBED("workspace.py")
	EMBED("wheels.py")
	EMBED("variants.py")
	EMBED("home.py")
	".previous\n");
/* clang-format on */

/* Each module follows those that it imports, and the last one handles the request. */
static const char *const names[] = { "tools",	  "pylock", "sources",	"host", "toml",
				     "workspace", "wheels", "variants", "home" };

enum { HOST_MODULES = 4, EXIT_S = 5, ERROR_TAIL = 400 };

static const char loader[] = "import json, sys, types\n"
			     "call = json.load(open(3, encoding=\"utf-8\"))\n"
			     "for name, text in call[\"modules\"].items():\n"
			     "    module = sys.modules[name] = types.ModuleType(name)\n"
			     "    exec(compile(text, name + \".py\", \"exec\"), vars(module))\n"
			     "sys.modules[\"tools\"].serve(module.handle, call[\"request\"])\n";

/* Sets the variables that start.sh expects. */
static void add_variables(const struct json *request, struct buf *script)
{
	const struct json *record = json_get(request, "record");
	const char *uv = json_get_text(json_get(record, "sent_uv"), "digest");
	bool may_ask = !json_get_bool(request, "local", true) &&
		       !json_get(json_get(record, "supplied"), "uv");

	host_cache_script(&(struct host){ 0 }, "cache", script);
	buf_addf(script, "sent_uv=%s may_ask=%s version=", uv ? uv : "", may_ask ? "yes" : "");
	shell_add_word(script, json_get_text_or(record, "python", ""));
	buf_addf(script, "\n");
}

/* The shell reads the braces as a whole, which leaves its stdin to Python. */
static void write_script(struct json *request, size_t count, struct buf *script)
{
	struct json *call = json_object_new(), *modules = json_add_object(call, "modules");
	const char *text = environment_files;

	buf_addf(script, "{\necho\n");
	add_variables(request, script);
	for (size_t i = 0; i < count; i++) {
		text += strlen(text) + 1;
		json_add_text(modules, names[i], text);
	}
	json_add(call, "request", request);
	buf_addf(script, "%sexec \"$python\" -ISc '%s' \"$cache\" 3<<'END'\n", environment_files,
		 loader);
	json_print(call, 0, script);
	buf_addf(script, "\nEND\n}\n");
	json_free(call);
}

/* Logs progress, and returns the line with the reply or the error; NULL if there is none. Skips
 * lines that are not JSON, such as a login banner. `host` may be NULL. */
static struct json *await_result(struct child *child, const char *host)
{
	const char *name = host ? host : "", *colon = host ? ": " : "";

	for (;;) {
		SCOPED_FREE char *text = child_line(child, INFINITY);
		SCOPED_JSON struct json *line =
			text ? json_parse(text, strlen(text), IGNORE_ERROR) : NULL;

		if (json_get_text(line, "info"))
			log_info("%s%s%s", name, colon, json_get_text(line, "info"));
		if (json_get_text(line, "warning"))
			log_warn("%s%s%s", name, colon, json_get_text(line, "warning"));
		if (!text || json_get(line, "reply") || json_get_text(line, "error"))
			return TAKE(line);
	}
}

static int explain_exit(struct child *child, struct error *err)
{
	struct buf *errors = &child->errors;

	child_wait(child, clock_now() + EXIT_S);
	if (child->state == CHILD_INTERRUPTED)
		return child_explain(child, err);
	buf_flatten_tail(errors, ERROR_TAIL);
	return error_set(err, "cannot prepare the environment: %s",
			 errors->length ? errors->data : "the process or its connection was lost");
}

static struct json *await_reply(struct child *child, const char *host, struct error *err)
{
	SCOPED_JSON struct json *result = await_result(child, host);

	if (json_get(result, "reply"))
		return json_clone(json_get(result, "reply"));
	if (result)
		error_set(err, "%s", json_get_text(result, "error"));
	else
		explain_exit(child, err);
	if (host)
		error_prefix(err, "%s", host);
	return NULL;
}

struct json *environment_call(struct host_session *session, struct json *request,
			      const volatile int *stop, struct error *err)
{
	const struct host here = { .local = true };
	struct host_session home = { .host = &here };
	struct child child = { .stop = stop };
	struct json *reply = NULL;

	write_script(request, session ? HOST_MODULES : ARRAY_SIZE(names), &child.input);
	if (host_session_shell(session ? session : &home, &child.process, err) == 0)
		reply = await_reply(&child, session ? session->host->name : NULL, err);
	child_release(&child);
	return reply;
}
