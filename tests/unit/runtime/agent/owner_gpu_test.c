/* Detection of other programs on the GPUs, with a simulated nvidia-smi. */
#include "tests/support/unit.h"

#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/agent/owner_watch.h"
#include "tests/support/scratch.h"

/* Returns the simulator's list of processes, which does not exist yet. */
static char *simulate(const char *visible)
{
	char *path = xasprintf("%s/gpu-processes", scratch);

	setenv("HOME", scratch, 1);
	setenv("CUDA_VISIBLE_DEVICES", visible, 1);
	remove(path);
	return path;
}

static bool look(struct owner_watch *watch)
{
	watch->looked = 0;
	assert_true(owner_watch_look(watch));
	return watch->why.length > 0;
}

static void release(struct owner_watch *watch)
{
	child_release(&watch->gpu.shell);
	buf_release(&watch->why);
}

static bool query(struct owner_watch *watch)
{
	struct owner_gpu *gpu = &watch->gpu;
	bool is_busy;

	gpu->asked = 0;
	while (is_busy = look(watch), gpu->is_pending)
		assert_int_equal(
			poll(&(struct pollfd){ gpu->shell.process.out, POLLIN, 0 }, 1, 60000), 1);
	return is_busy;
}

static void only_compute_processes_on_our_gpus_count(void **state)
{
	static const char *const cases[][3] = {
		{ "0,2", "2 1 C 201 python\n", "process 1 is using a GPU" },
		{ "0,2", "1 1 C 900 python\n", NULL },
		{ "0,2", "0 1 C 150 a\n2 1 C+G 150 b\n", "process 1" },
		{ "0", "0 1 G 900 Xorg\n0 1 C+G 14 kwin_wayland\n", NULL },
		{ "0", "0 1 C 900 nvidia-cuda-mps-server\n", NULL },
		{ "0", "0 1 C 30 nvidia-cuda-mps-server\n0 1 M+C 900 a\n", "process 1" },
		{ "0", "0 1 C N/A python\n", "process 1" },
		{ "MIG-1234", "3 1 C 900 python\n", "process 1" },
		{ "0", NULL, "nvidia-smi failed: NVIDIA-SMI has failed" },
		{ "", NULL, NULL },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		SCOPED_FREE char *path = simulate(cases[i][0]);
		SCOPED(release)
		struct owner_watch watch = { .owner = owner_parse("gpu: 209715200") };

		if (cases[i][1])
			write_text(path, cases[i][1]);
		assert_false(query(&watch));
		assert_int_equal(query(&watch), cases[i][2] != NULL);
		assert_true(watch.gpu.is_free || strstr(buf_text(&watch.why), cases[i][2]));
	}
}

static void a_hanging_driver_makes_the_host_unavailable(void **state)
{
	SCOPED_FREE char *path = simulate("0");
	SCOPED(release) struct owner_watch watch = { .owner = owner_parse("gpu: 209715200") };

	(void)state;
	assert_int_equal(mkfifo(path, 0600), 0);
	assert_false(look(&watch));
	watch.gpu.asked -= 60;
	assert_true(look(&watch));
	assert_non_null(strstr(buf_text(&watch.why), "does not respond"));
	fclose(fopen(path, "w"));
	assert_false(query(&watch));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_compute_processes_on_our_gpus_count),
		cmocka_unit_test(a_hanging_driver_makes_the_host_unavailable),
	};
	SCOPED_FREE char *simulator = path_absolute("tests/gpu/bin");
	SCOPED_FREE char *path = xasprintf("%s:%s", simulator, getenv("PATH"));

	setenv("PATH", path, 1);
	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
