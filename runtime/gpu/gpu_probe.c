/* First contact with a host's GPUs, in child processes with a deadline. */
#include "runtime/gpu/gpu_probe.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/library.h"
#include "runtime/gpu/gpu_instances.h"
#include "runtime/gpu/gpu_library.h"

#define TIMEOUT_VARIABLE "DSTRAIN_SELF_TEST_TIMEOUT"
#define TIMEOUT_S	 180.0 /* the driver compiles the kernels on first use */

/* An invalid value must not turn the test off. */
static double probe_timeout(void)
{
	const char *given = getenv(TIMEOUT_VARIABLE);
	double seconds;

	return given && units_seconds(&seconds, given, IGNORE_ERROR) == 0 ? seconds : TIMEOUT_S;
}

bool gpu_probe_is_off(void)
{
	return probe_timeout() == 0;
}

/* Returns the child's reply, which is its last line, as libraries may print before it. Returns NULL
 * if the reply is an error or missing. */
static struct json *ask_child(const struct json *request, struct error *err)
{
	char program[] = "/proc/self/exe", command[] = "selftest";
	double timeout_s = gpu_probe_is_off() ? TIMEOUT_S : probe_timeout(), begun = clock_now();
	SCOPED_BUF struct buf text = { 0 }, output = { 0 };
	struct json *reply = NULL;
	int status;

	if (request)
		json_print(request, 0, &text);
	status =
		child_run((char *[]){ program, command, text.data, NULL }, timeout_s, &output, err);
	if (status == 0) {
		const char *line = strrchr(buf_text(&output), '\n');

		reply = line ? json_parse(line, strlen(line), err) : NULL;
		if (!reply || json_get_text(reply, "error")) {
			error_as(err, (enum error_kind)json_get_count(reply, "kind", ERROR_OWN),
				 "%s", json_get_text_or(reply, "error", "no result"));
			json_free(reply);
			reply = NULL;
		}
	} else if (clock_now() >= begun + timeout_s) {
		error_set(err,
			  "the GPU did not respond within %g s; check nvidia-smi, or increase "
			  "the environment variable " TIMEOUT_VARIABLE,
			  timeout_s);
	} else {
		error_prefix(err, "the GPU self-test crashed");
	}
	if (status < 0)
		err->kind = ERROR_KILLED;
	return reply;
}

static struct gpu_list listed;
static struct error none_listed;

static void list_once(void)
{
	SCOPED_JSON struct json *reply = NULL;

	/* Without a driver, and for MIG instances, gpu_list makes no driver call. */
	if (gpu_probe_is_off() || gpu_instances() ||
	    !library_open((const char *const[]){ GPU_DRIVER, NULL })) {
		gpu_list(&listed, &none_listed);
		return;
	}
	reply = ask_child(NULL, &none_listed);
	if (!reply)
		return;
	snprintf(listed.name, sizeof(listed.name), "%s", json_get_text(reply, "name"));
	listed.exclusive = json_get_bool(reply, "exclusive", false);
	for (const struct json *ids = json_get(reply, "ids"); listed.count < json_size(ids);
	     listed.count++)
		snprintf(listed.ids[listed.count], GPU_NAME, "%s",
			 json_text(json_at(ids, listed.count)));
}

const struct gpu_list *gpu_probe_list(struct error *why)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, list_once);
	if (listed.count == 0)
		*why = none_listed;
	return &listed;
}

/* Returns 1 if the test passes, 0 if this cuBLAS is missing or cannot start, and -1 on failure. */
static int test_with(struct gpu_verdict *out, const struct json *request, const char *blas,
		     struct error *err)
{
	SCOPED_JSON struct json *own = json_clone(request), *reply = NULL;
	int status;

	json_add_text(own, "blas", blas);
	reply = ask_child(own, err);
	status = reply ? json_get_bool(reply, "passed", false) : -1;
	if (status > 0 && blas) {
		out->blas = xstrdup(blas);
		out->path = xstrdup(json_get_text(reply, "path"));
	}
	if (status == 0 && !out->unusable && json_get_text(reply, "path"))
		out->unusable = xstrdup(json_get_text(reply, "path"));
	return status;
}

int gpu_probe_test(struct gpu_verdict *out, const struct json *request, struct error *err)
{
	struct gpu_libraries found = gpu_libraries_find(GPU_CUBLAS);
	int builtin = 0; /* as test_with returns; 0: not tested */

	*out = (struct gpu_verdict){ 0 };
	for (size_t i = 0; i < found.count && !out->blas && builtin >= 0; i++) {
		struct error failure;

		if (test_with(out, request, found.files[i], &failure) >= 0 || builtin)
			continue;
		error_set(&out->rejected, "'%s' failed the self-test (%s)", found.files[i],
			  failure.text);
		builtin = test_with(out, request, NULL, err); /* if this fails, so will all */
	}
	if (!out->blas && !builtin)
		builtin = test_with(out, request, NULL, err);
	gpu_libraries_release(&found);
	return builtin < 0 ? -1 : 0;
}

void gpu_verdict_release(struct gpu_verdict *verdict)
{
	free(verdict->blas);
	free(verdict->path);
	free(verdict->unusable);
	*verdict = (struct gpu_verdict){ 0 };
}

struct passed {
	struct passed *next;
	struct buf request;
	struct gpu_verdict verdict;
};

const struct gpu_verdict *gpu_probe_test_once(const struct json *request, struct error *err)
{
	static struct passed *_Atomic all; /* ranks may be threads */
	struct passed *own = xcalloc(1, sizeof(*own)), *known = all;

	json_print(request, 0, &own->request);
	while (known && strcmp(known->request.data, own->request.data) != 0)
		known = known->next;
	if (!known && gpu_probe_test(&own->verdict, request, err) == 0) {
		while (!atomic_compare_exchange_weak(&all, &own->next, own))
			;
		return &own->verdict;
	}
	gpu_verdict_release(&own->verdict);
	buf_release(&own->request);
	free(own);
	return known ? &known->verdict : NULL;
}
