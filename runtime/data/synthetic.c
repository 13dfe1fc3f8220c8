/* Synthetic samples, for tests without files. Classes are Gaussian clusters around random centres;
 * regression targets come from a random linear teacher. Determined by the seed alone. */
#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/holdout.h"
#include "runtime/device/rng.h"
#include "runtime/device/thread_pool.h"

enum {
	MOST_FEATURES = 1000000,
	CHUNK_VALUES = 1 << 15, /* a millisecond's work of a thread */
};

struct synthetic_params {
	size_t count[2]; /* indexed by enum data_part */
	double test_share;
	size_t features, classes;
	struct opt_counts shape;
	double noise;
	int task;
};

static const struct opt synthetic_options[] = {
	{ "samples", OPT_COUNT, offsetof(struct synthetic_params, count[DATA_TRAIN]), "10000",
	  "number of training samples", .min = 1, .max = 100e6 },
	{ "test_samples", OPT_COUNT, offsetof(struct synthetic_params, count[DATA_TEST]), "2000",
	  "number of test samples", .min = 0, .max = 100e6 },
	{ "test_share", OPT_REAL, offsetof(struct synthetic_params, test_share), "0",
	  "fraction of the training samples to hold out for evaluation, instead of generating test "
	  "samples",
	  .min = 0, .max = 0.9 },
	{ "features", OPT_COUNT, offsetof(struct synthetic_params, features), "20",
	  "number of features", .min = 1, .max = MOST_FEATURES },
	{ "shape", OPT_COUNTS, offsetof(struct synthetic_params, shape), "",
	  "sample shape, such as [3, 32, 32]; overrides features", .min = 1, .max = 65536 },
	{ "classes", OPT_COUNT, offsetof(struct synthetic_params, classes), "10",
	  "number of classes, for classification", .min = 2, .max = 1e6 },
	{ "noise", OPT_REAL, offsetof(struct synthetic_params, noise), "1",
	  "standard deviation of the noise around a class centre, or on the regression target",
	  .min = 0, .max = 1e6 },
	TASK_OPTION(synthetic_params, task),
	{ 0 }
};

static int find_shape(const struct synthetic_params *params, struct shape *out, struct error *err)
{
	const struct opt_counts *given = &params->shape;

	*out = (struct shape){ .dim = { params->features }, .rank = 1 };
	if (given->count == 0)
		return 0;
	if (given->count > SHAPE_DIMS)
		return error_set(err, "data.shape has %zu dimensions; the maximum is %d",
				 given->count, SHAPE_DIMS);
	out->rank = given->count;
	for (size_t i = 0, features = 1; i < given->count; i++) {
		out->dim[i] = given->values[i];
		features *= out->dim[i];
		if (features > MOST_FEATURES)
			return error_set(
				err, "data.shape is too large: a sample can have at most %d values",
				MOST_FEATURES);
	}
	return 0;
}

/* Parameters of the distribution: centres [classes][features], or weights [features]. */
static float *make_teacher(const struct synthetic_params *params, size_t features, uint64_t seed)
{
	size_t rows = params->task == TASK_CLASSIFY ? params->classes : 1;
	struct rng rng = rng_make(seed, RNG_DATA, 0, 0);
	float *teacher = xcalloc(rows * features, sizeof(*teacher));

	for (size_t i = 0; i < rows * features; i++)
		teacher[i] = (float)rng_normal(&rng, i);
	return teacher;
}

static float make_cluster_sample(const struct synthetic_params *params, const float *teacher,
				 size_t features, const struct rng *rng, float *x)
{
	size_t class = rng_below(rng, 0, params->classes);

	memcpy(x, teacher + class * features, features * sizeof(*x));
	rng_add_normals(rng, 1, params->noise, x, features);
	return (float)class;
}

/* Without noise, the target has variance 1 approximately. */
static float make_linear_sample(const struct synthetic_params *params, const float *teacher,
				size_t features, const struct rng *rng, float *x)
{
	double value = 0;

	rng_add_normals(rng, 1, 1, x, features); /* to zeros */
	for (size_t f = 0; f < features; f++)
		value += teacher[f] * x[f];
	value /= sqrt((double)features);
	return (float)(value + params->noise * rng_normal(rng, 0));
}

/* A split that several threads generate. */
struct generator {
	const struct synthetic_params *params;
	const float *teacher;
	uint64_t seed;
	enum data_part part;
	size_t first; /* number of the first sample */
	struct dataset *out;
	size_t features, chunk; /* samples of a chunk */
};

static void make_chunk(void *arg, size_t chunk, size_t member)
{
	const struct generator *generator = arg;
	size_t first = chunk * generator->chunk, end = first + generator->chunk;

	(void)member;
	for (size_t i = first; i < end && i < generator->out->count; i++) {
		struct rng rng = rng_make(generator->seed, RNG_DATA, 1 + generator->part,
					  generator->first + i);
		float *x = generator->out->floats + i * generator->features;

		generator->out->targets[i] = (generator->params->task == TASK_CLASSIFY
						      ? make_cluster_sample
						      : make_linear_sample)(
			generator->params, generator->teacher, generator->features, &rng, x);
	}
}

/* Uses all CPUs, as nothing else can run before there are data. */
static void make_samples(struct generator *generator)
{
	size_t chunks, threads = thread_pool_size(0, 1);
	struct thread_pool *pool;

	generator->chunk = CHUNK_VALUES / generator->features + 1;
	chunks = (generator->out->count + generator->chunk - 1) / generator->chunk;
	pool = thread_pool_new(threads < chunks ? threads : chunks);
	thread_pool_run(pool, chunks, make_chunk, generator);
	thread_pool_free(pool);
}

/* Number of samples of a split. */
static size_t count_of(const struct synthetic_params *params, enum data_part part)
{
	size_t samples = params->count[DATA_TRAIN];
	size_t held = holdout_count(samples, params->test_share);

	if (part == DATA_TRAIN)
		return samples - held;
	return params->test_share > 0 ? held : params->count[DATA_TEST];
}

static int synthetic_describe(const void *params_of_format, struct dataset *out, struct error *err)
{
	const struct synthetic_params *params = params_of_format;

	out->count = count_of(params, DATA_TRAIN);
	out->classes = params->task == TASK_CLASSIFY ? params->classes : 0;
	out->labels = 1;
	return find_shape(params, &out->shape, err);
}

static int synthetic_load(const void *params_of_format, enum data_part part, uint64_t seed,
			  struct dataset *out, struct error *err)
{
	const struct synthetic_params *params = params_of_format;
	bool classify = params->task == TASK_CLASSIFY;
	bool inside = part == DATA_TEST && params->test_share > 0;
	struct shape shape;
	SCOPED_FREE float *teacher = NULL;
	size_t features;

	*out = (struct dataset){ 0 };
	if (find_shape(params, &shape, err) < 0)
		return -1;
	out->count = count_of(params, part);
	if (out->count == 0)
		return 0;
	out->shape = shape;
	features = shape_count(&shape);
	out->classes = classify ? params->classes : 0;
	out->floats = xcalloc(out->count, features * sizeof(*out->floats));
	out->labels = 1;
	out->targets = xcalloc(out->count, sizeof(*out->targets));
	teacher = make_teacher(params, features, seed);
	make_samples(&(struct generator){ .params = params,
					  .teacher = teacher,
					  .seed = seed,
					  .part = inside ? DATA_TRAIN : part,
					  .first = inside ? count_of(params, DATA_TRAIN) : 0,
					  .out = out,
					  .features = features });
	return 0;
}

const struct data_format format_synthetic = {
	.entry = { .name = "synthetic",
		   .summary = "generated data: Gaussian clusters, or a noisy linear function",
		   .options = synthetic_options,
		   .params_size = sizeof(struct synthetic_params) },
	.load = synthetic_load,
	.parsed = true,
	.describe = synthetic_describe,
};
