/* The choice of a GPU and of its libraries, where some do not suit. */
#include "tests/support/unit.h"

#include "tests/support/gpu.h"

/* Comes first, as the driver is not in use yet. */
static void a_hidden_gpu_is_an_error_with_a_remedy(void **state)
{
	struct gpu_list list;
	struct error err;

	(void)state;
	setenv("CUDA_VISIBLE_DEVICES", "7", 1);
	assert_int_equal(gpu_list(&list, &err), -1);
	assert_non_null(strstr(err.text, "check CUDA_VISIBLE_DEVICES"));
}

/* The driver shows the first of several alone. */
static void each_rank_has_its_instance_of_a_divided_gpu(void **state)
{
	struct gpu *gpu = NULL;
	struct error err = { "" };

	(void)state;
	setenv("CUDA_VISIBLE_DEVICES", "MIG-a,MIG-b", 1);
	for (int i = 0; i < 2; i++) {
		struct gpu_list list;

		assert_int_equal(gpu_list(&list, &err), 0);
		assert_int_equal(list.count, 2);
		assert_int_equal(gpu_open(&gpu, 1, GPU_TF32, &err), 0);
		assert_non_null(strstr(gpu_name(gpu), "MIG-b"));
		assert_string_equal(getenv("CUDA_VISIBLE_DEVICES"), "MIG-a,MIG-b");
		gpu_close(gpu);
	}
	unsetenv("CUDA_VISIBLE_DEVICES");
}

static void gpus_that_cannot_run_the_kernels_do_not_count(void **state)
{
	struct gpu *gpu = NULL;
	struct gpu_list list;
	struct error err;

	(void)state;
	setenv("GPU_NUMBER", "3", 1);
	setenv("GPU_OLD", "1", 1);
	assert_int_equal(gpu_list(&list, &err), 0);
	assert_int_equal(list.count, 2);
	assert_string_not_equal(list.ids[0], list.ids[1]);
	assert_int_equal(gpu_open(&gpu, 2, GPU_TF32, &err), -1);
	assert_int_equal(gpu_open(&gpu, 1, GPU_TF32, &err), 0);
	gpu_close(gpu);
	unsetenv("GPU_OLD");
}

/* CUDA 13's cuBLAS does not work with drivers of 2024. */
static void an_older_cublas_serves_an_older_driver(void **state)
{
	struct gpu *gpu = NULL;
	struct error err;

	(void)state;
	setenv("GPU_FAULT", "cublasCreate_v2#1=error:1", 1);
	assert_int_equal(gpu_open(&gpu, 0, GPU_BF16, &err), 0);
	assert_true(gpu_has_blas(gpu));
	gpu_close(gpu);
	unsetenv("GPU_FAULT");
}

static void an_integrated_gpu_is_recognised(void **state)
{
	struct gpu *gpu = NULL;
	struct error err;

	(void)state;
	assert_int_equal(gpu_open(&gpu, 0, GPU_TF32, &err), 0);
	assert_false(gpu_is_integrated(gpu));
	setenv("GPU_INTEGRATED", "1", 1);
	assert_true(gpu_is_integrated(gpu));
	unsetenv("GPU_INTEGRATED");
	gpu_close(gpu);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_hidden_gpu_is_an_error_with_a_remedy),
		cmocka_unit_test(each_rank_has_its_instance_of_a_divided_gpu),
		cmocka_unit_test(gpus_that_cannot_run_the_kernels_do_not_count),
		cmocka_unit_test(an_older_cublas_serves_an_older_driver),
		cmocka_unit_test(an_integrated_gpu_is_recognised),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
