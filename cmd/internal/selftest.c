/*
 * dstrain selftest: the child process of runtime/gpu/gpu_probe.h; not for users. Its last line is a
 * JSON object, with "error" after a failure.
 *
 * Without an operand, it lists the GPUs as "name", "ids" and "exclusive". Otherwise the operand has
 * "gpu", "precision" and optionally "blas", "libraries" (as train.libraries), "layers" and
 * "optimizer" (see self_test.h). The reply has "passed", which is false if that cuBLAS is missing
 * or cannot start, and its "path".
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/internal/commands.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/library.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_library.h"
#include "runtime/job/self_test.h"

static int list_gpus(struct json *reply, struct error *err)
{
	struct gpu_list list;
	struct json *ids;

	if (gpu_list(&list, err) < 0)
		return -1;
	json_add_text(reply, "name", list.name);
	ids = json_add_array(reply, "ids");
	for (size_t i = 0; i < list.count; i++)
		json_add_text(ids, NULL, list.ids[i]);
	json_add_bool(reply, "exclusive", list.exclusive);
	return 0;
}

static int load_libraries(const struct json *list, struct error *err)
{
	SCOPED_FREE char **paths = xcalloc(json_size(list) + 1, sizeof(*paths));

	for (size_t i = 0; i < json_size(list); i++)
		paths[i] = (char *)(uintptr_t)json_text(json_at(list, i));
	return library_load(paths, json_size(list), err);
}

static int test_gpu(struct json *reply, const struct json *request, struct error *err)
{
	const char *blas = json_get_text(request, "blas");
	uint64_t precision = json_get_count(request, "precision", GPU_TF32);
	void *library;
	struct gpu *gpu;

	if (load_libraries(json_get(request, "libraries"), err) < 0)
		return -1;
	library = blas ? gpu_library_open(blas) : NULL;
	if (blas && !library)
		return 0;
	if (gpu_open_builtin(&gpu, (int)json_get_count(request, "gpu", 0),
			     precision <= GPU_BF16 ? (enum gpu_precision)precision : GPU_TF32,
			     err) < 0)
		return -1;
	if (blas)
		json_add_text(reply, "path", library_file(library, "cublasCreate_v2"));
	if (blas && !gpu_use_blas(gpu, blas))
		return 0;
	if (self_test(gpu, json_get(request, "layers"), json_get_text(request, "optimizer"), err) <
	    0)
		return -1;
	json_add_bool(reply, "passed", true);
	return 0;
}

static int selftest_main(const struct flags *flags)
{
	const char *text = flags->operand_count ? flags->operands[0] : NULL;
	struct json *reply = json_object_new(), *request;
	struct buf line = { 0 };
	struct error err;

	request = text ? json_parse(text, strlen(text), &err) : NULL;
	if (text ? !request || test_gpu(reply, request, &err) < 0 : list_gpus(reply, &err) < 0) {
		json_add_text(reply, "error", err.text + err.reason); /* the caller names the GPU */
		json_add_count(reply, "kind", err.kind);
	}
	json_print(reply, 0, &line);
	printf("\n%s", buf_text(&line));
	fflush(stdout);
	_exit(EXIT_DONE); /* after a GPU error, exit handlers of libraries may hang or crash */
}

const struct command selftest_command = {
	.name = "selftest",
	.operands = "[REQUEST]",
	.most = 1,
	.summary = "List this host's GPUs, or compare one with the CPU",
	.run = selftest_main,
};
