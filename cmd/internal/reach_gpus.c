/* The GPU part of `dstrain hosts check`, on the host that is checked. */
#include "cmd/internal/reach_gpus.h"

#include <stdarg.h>
#include <stdio.h>

#include "cmd/internal/nccl_check.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/provision/doctor.h"
#include "lib/system/library.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_library.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/gpu/gpu_ring.h"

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
	struct gpu_libraries found = gpu_libraries_find(library);

	if (found.ignored)
		add_finding(findings, FINDING_WARNING,
			    "restrict the permissions, or add its directory to LD_LIBRARY_PATH if "
			    "you trust it",
			    "%s", found.ignored);
	gpu_libraries_release(&found);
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

struct json *reach_gpus(const struct json *request)
{
	struct json *reply = json_object_new(), *findings = json_array_new();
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
	json_add(reply, "findings", findings);
	return reply;
}
