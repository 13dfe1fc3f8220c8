/* The service `reach`: reports this host's hardware and software. */
#define _DEFAULT_SOURCE /* _SC_PHYS_PAGES, _SC_AVPHYS_PAGES */
#include "cmd/internal/reach.h"

#include <gnu/libc-version.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/utsname.h>

#include "cmd/internal/nccl_check.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/provision/doctor.h"
#include "lib/system/cache.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/library.h"
#include "lib/system/limit.h"
#include "runtime/agent/service.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_library.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/gpu/gpu_ring.h"
#include "runtime/script/start.h"

#define PYTHON_S 170.0 /* a little less than the orchestrator waits */

static void __attribute__((format(printf, 4, 5)))
add_finding(struct json *findings, enum finding_level level, const char *fix, const char *format,
	    ...)
{
	struct json *finding = json_add_object(findings, NULL);
	char text[1024];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	json_add_count(finding, "level", level);
	json_add_text(finding, "text", text);
	json_add_text(finding, "fix", fix);
}

static void report_ignored(struct json *findings, enum gpu_library library)
{
	SCOPED(gpu_libraries_release) struct gpu_libraries found = gpu_libraries_find(library);

	if (found.ignored)
		add_finding(findings, FINDING_WARNING,
			    "restrict the permissions, or add its directory to LD_LIBRARY_PATH if "
			    "you trust it",
			    "%s", found.ignored);
}

static bool report_self_test(struct json *findings, size_t number)
{
	SCOPED_JSON struct json *request = json_object_new();
	struct gpu_verdict verdict;
	struct error err;
	bool passed;

	json_add_count(request, "gpu", number);
	passed = gpu_probe_test(&verdict, request, &err) == 0;
	if (!passed) {
		add_finding(
			findings, FINDING_PROBLEM,
			err.kind == ERROR_GPU_FULL
				? "stop the processes that use its memory, which nvidia-smi lists"
				: "repair it, or leave it out of `gpus:` in the hosts file",
			"GPU %zu failed the self-test: %s", number, err.text);
	} else {
		if (verdict.rejected.text[0])
			add_finding(findings, FINDING_WARNING, DEVICE_BLAS_ADVICE, "GPU %zu: %s",
				    number, verdict.rejected.text);
		else if (!verdict.blas && verdict.unusable)
			add_finding(findings, FINDING_WARNING, DEVICE_BLAS_ADVICE,
				    "GPU %zu: cannot initialise '%s'", number, verdict.unusable);
		add_finding(findings, FINDING_OK, NULL, "GPU %zu passed the self-test with %s",
			    number,
			    verdict.blas ? verdict.path
					 : "slower built-in kernels, as no cuBLAS is usable");
	}
	gpu_verdict_release(&verdict);
	return passed;
}

static void report_nccl_file(struct json *findings)
{
	int version = gpu_ring_version();

	report_ignored(findings, GPU_NCCL);
	if (version == 0)
		add_finding(findings, FINDING_OK, NULL,
			    "NCCL not found, so gradients are reduced on the CPU (see "
			    "train.libraries)");
	else
		add_finding(findings, FINDING_OK, NULL, "NCCL %d.%d.%d in %s", version / 10000,
			    version / 100 % 100, version % 100,
			    library_file(gpu_library_first(GPU_NCCL), "ncclGetVersion"));
}

static void report_nccl_sum(struct json *findings, size_t count)
{
	struct error err;

	if (gpu_ring_version() < GPU_RING_OLDEST)
		add_finding(findings, FINDING_WARNING, "install NCCL 2.14 or later",
			    "NCCL is too old, so gradients are reduced on the CPU");
	else if (nccl_check(count, &err) < 0)
		add_finding(findings, FINDING_WARNING,
			    "try NCCL_P2P_DISABLE=1 or a longer DSTRAIN_NCCL_TIMEOUT, or set "
			    "DSTRAIN_NCCL=no",
			    "the NCCL test failed, so gradients are reduced on the CPU: %s",
			    err.text);
	else
		add_finding(findings, FINDING_OK, NULL,
			    "NCCL computed a correct sum among %zu GPUs", count);
}

/* Tests every GPU. `request` has "slots". The reply has the count in "gpus", and "findings", each
 * with "level" (enum finding_level), "text" and "fix". */
static struct json *reach_gpus(const struct json *request)
{
	struct json *reply = json_object_new(), *findings = json_add_array(reply, "findings");
	bool passed = true;
	struct error why;
	const struct gpu_list *list = gpu_probe_list(&why);

	if (device_fails(&why))
		add_finding(findings, why.kind == ERROR_KILLED ? FINDING_PROBLEM : FINDING_WARNING,
			    NULL, "%s", why.text);
	if (list->count > 0) {
		add_finding(findings, FINDING_OK, NULL, "%zu GPU%s (%s)%s", list->count,
			    list->count == 1 ? "" : "s", list->name,
			    list->count == json_get_count(request, "slots", 0)
				    ? ""
				    : "; use one slot per GPU");
		report_ignored(findings, GPU_CUBLAS);
	}
	for (size_t i = 0; i < list->count; i++)
		passed &= report_self_test(findings, i);
	if (list->count > 1)
		report_nccl_file(findings);
	if (list->count > 1 && passed && gpu_ring_is_enabled() && gpu_ring_version() > 0)
		report_nccl_sum(findings, list->count);
	json_add_count(reply, "gpus", list->count);
	return reply;
}

static struct json *describe_host(void)
{
	struct json *facts = json_object_new();
	struct utsname system;
	struct statvfs disk;
	SCOPED_FREE char *cache = cache_path("data", "", IGNORE_ERROR);
	const char *home = getenv("HOME");
	struct limit_memory memory = limit_memory();

	uname(&system);
	json_add_text(facts, "machine", system.machine);
	json_add_text(facts, "node", system.nodename);
	json_add_text(facts, "glibc", library_possible() ? gnu_get_libc_version() : NULL);
	json_add_count(facts, "cores", limit_cpus());
	json_add_count(facts, "memory_bytes", memory.bytes);
	json_add_count(facts, "available_bytes", memory.available_bytes);
	if ((cache && statvfs(cache, &disk) == 0) || statvfs(home ? home : "/", &disk) == 0)
		json_add_count(facts, "disk_bytes", (uint64_t)disk.f_bavail * disk.f_frsize);
	if (statvfs("/dev/shm", &disk) == 0)
		json_add_count(facts, "shared_bytes", (uint64_t)disk.f_blocks * disk.f_frsize);
	json_add_real(facts, "wall_s", clock_wall());
	return facts;
}

/* Prints one line, the last one, whatever PyTorch may print before. */
static const char look[] = "import json, sys\n"
			   "r = {'python': sys.version.split()[0], 'path': sys.executable}\n"
			   "try:\n"
			   "    import torch\n"
			   "    r['gpus'] = torch.cuda.device_count()\n"
			   "    r['gpu'] = torch.cuda.get_device_name(0) if r['gpus'] else ''\n"
			   "    r['torch'] = str(torch.__version__)\n"
			   "except Exception as e:\n"
			   "    r['problem'] = ' '.join(str(e).split())[:300]\n"
			   "print('\\n' + json.dumps(r))\n";

/* Parses the last line; NULL if it is not JSON. */
static struct json *parse_last(struct buf *output, struct error *err)
{
	const char *line;

	while (output->length && output->data[output->length - 1] == '\n')
		output->data[--output->length] = '\0';
	line = strrchr(buf_text(output), '\n');
	return json_parse(line ? line : "", line ? strlen(line) : 0, err);
}

/* Returns the report of this host's Python, or only `problem` if it does not run. */
static struct json *ask_python(const struct json *words)
{
	const char *key = script_python();
	size_t count = key ? 1 : json_size(words);
	SCOPED_FREE char *program = path_expand(key ? key : json_text(json_at(words, 0)));
	SCOPED(opt_texts_release) struct opt_texts argv = { 0 };
	SCOPED_BUF struct buf output = { 0 };
	struct json *answer = NULL;
	struct error err;

	words_add(&argv, "/usr/bin/env");
	for (size_t i = 0; i < count; i++)
		words_add(&argv, "%s", i ? json_text(json_at(words, i)) : program);
	words_add_flag(&argv, "-c", look);
	if (child_run(argv.values, PYTHON_S, &output, &err) == 0)
		answer = parse_last(&output, &err);
	if (!answer) {
		const char *why = strrchr(err.text, ':'); /* env: 'x': No such file or directory */
		SCOPED_FREE char *problem =
			xasprintf("cannot start '%s': %s", program, why ? why + 2 : err.text);

		answer = json_object_new();
		json_add_text(answer, "problem", problem);
	}
	return answer;
}

static struct json *describe_script(const struct json *request)
{
	struct json *answer = ask_python(json_get(request, "python"));
	const struct json *paths = json_get(request, "paths");
	struct json *there = json_add_object(answer, "paths");

	for (size_t i = 0; i < json_size(paths); i++) {
		const char *path = json_text(json_at(paths, i));

		json_add_bool(there, path, file_exists(path));
	}
	return answer;
}

static struct json *reply_to(const struct json *request)
{
	if (json_get(request, "slots"))
		return reach_gpus(request);
	if (json_text(json_at(json_get(request, "python"), 0)))
		return describe_script(request);
	return describe_host();
}

int reach_agent_main(void)
{
	return service_run(reply_to);
}
