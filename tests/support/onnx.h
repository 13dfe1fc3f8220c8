/* Cases for tests/reference/onnx.py: ONNX files, each with an input and dstrain's output.
 */
#ifndef DSTRAIN_TESTS_SUPPORT_ONNX_H
#define DSTRAIN_TESTS_SUPPORT_ONNX_H

#include "runtime/model/node.h"
#include "runtime/onnx/graph.h"
#include "runtime/onnx/network.h"
#include "tests/support/scratch.h"
#include "tests/support/unit.h"

static char root[4096]; /* the repository */
static size_t cases;

static inline int cases_start(void **state)
{
	return getcwd(root, sizeof(root)) ? scratch_make(state) : -1;
}

/* x: [batch][in]; y: [batch][out] */
static inline void case_write(const char *what, const struct model *model, const float *weight,
			      size_t batch, const float *x, const float *y)
{
	struct graph *graph = graph_new();
	size_t features = shape_count(&model->env.input);
	char name[300], file[320];
	struct shape shape;
	struct error err;
	const char *out = graph_input(graph, "input", &model->env.input, model->env.vocabulary > 0);

	out = network_add(graph, model, weight, out, &shape, &err);
	if (!out) { /* refused by name */
		assert_non_null(strstr(err.text, "ONNX export does not support"));
		graph_free(graph);
		return;
	}
	graph_output(graph, "output", out, &shape);
	snprintf(name, sizeof(name), "%zu-%s", cases++, what);
	snprintf(file, sizeof(file), "%s.onnx", name);
	assert_int_equal(graph_write(graph, file, &err), 0);
	snprintf(file, sizeof(file), "%s.x", name);
	scratch_write(file, x, batch * features * sizeof(*x));
	snprintf(file, sizeof(file), "%s.y", name);
	scratch_write(file, y, batch * shape_count(&shape) * sizeof(*y));
	graph_free(graph);
}

static inline void cases_compare(void)
{
	char command[sizeof(root) + 200];
	int status;

	assert_true(cases > 0);
	snprintf(command, sizeof(command),
		 "here=$PWD; cd '%s' && python=$(tests/readers) || exit 77; \"$python\" "
		 "tests/reference/onnx.py \"$here\"",
		 root);
	status = system(command);
	if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
		print_message("no onnxruntime from PyPI\n");
		skip();
	}
	assert_int_equal(status, 0);
}

#endif
