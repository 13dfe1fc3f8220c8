/* Communication schedules: partitions of the ranks into groups, step by step. */
#include "lib/plan/groups.h"

#include <assert.h>
#include <limits.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/draw.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

struct partition partition_cut(int world, const int *order, int groups)
{
	struct partition partition = { .ranks = xcalloc((size_t)world, sizeof(int)),
				       .sizes = xcalloc((size_t)groups, sizeof(int)),
				       .groups = groups };

	assert(world > 0 && groups > 0);
	for (int i = 0; i < world; i++)
		partition.ranks[i] = order ? order[i] : i;
	for (int g = 0; g < groups; g++)
		partition.sizes[g] = world / groups + (g < world % groups);
	return partition;
}

struct partition partition_blocks(int world, int size)
{
	return partition_cut(world, NULL, (world + size - 1) / size);
}

struct partition partition_flat(int world, const int *order)
{
	return partition_cut(world, order, 1);
}

static int partition_world(const struct partition *partition)
{
	int world = 0;

	for (int g = 0; g < partition->groups; g++)
		world += partition->sizes[g];
	return world;
}

void partition_draw(struct partition *partition, uint64_t seed, uint64_t step)
{
	const struct draw draw = { .seed = seed, .stream = step };
	int world = partition_world(partition);

	for (int i = 0; i < world; i++)
		partition->ranks[i] = i;
	draw_shuffle(&draw, partition->ranks, (size_t)world);
}

struct partition partition_random(int world, int size, uint64_t seed, uint64_t step)
{
	struct partition partition = partition_blocks(world, size);

	partition_draw(&partition, seed, step);
	return partition;
}

int partition_group(const struct partition *partition, int rank, const int **ranks, int *count)
{
	const int *group = partition->ranks;

	PARTITION_GROUPS (partition, g, group)
		for (int i = 0; i < partition->sizes[g]; i++)
			if (group[i] == rank) {
				*ranks = group;
				*count = partition->sizes[g];
				return i;
			}
	assert(0); /* the rank is not in this partition */
	return -1;
}

struct partition partition_leaders(const struct partition *islands, int world)
{
	struct partition leaders = partition_blocks(world, 1);
	const int *at = islands->ranks;
	int others = islands->groups;

	PARTITION_GROUPS (islands, g, at) {
		leaders.ranks[g] = at[0];
		for (int i = 1; i < islands->sizes[g]; i++)
			leaders.ranks[others++] = at[i];
	}
	leaders.sizes[0] = islands->groups;
	leaders.groups = world - islands->groups + 1;
	return leaders;
}

void partition_copy(struct partition *to, const struct partition *from)
{
	*to = partition_cut(partition_world(from), from->ranks, from->groups);
	memcpy(to->sizes, from->sizes, (size_t)from->groups * sizeof(int));
}

void partition_release(struct partition *partition)
{
	free(partition->ranks);
	free(partition->sizes);
	*partition = (struct partition){ 0 };
}

struct schedule schedule_new(int world, int phases)
{
	return (struct schedule){ .world = world,
				  .phases = phases,
				  .phase = xcalloc((size_t)phases, sizeof(struct partition)) };
}

/* Makes groups of `radix` ranks whose places in `order` are `stride` apart. */
static struct partition radix_phase(int world, const int *order, int stride, int radix)
{
	struct partition partition = partition_cut(world, NULL, world / radix);
	int filled = 0;

	for (int base = 0; base < world; base++) {
		if (base / stride % radix != 0)
			continue;
		for (int digit = 0; digit < radix; digit++, filled++) {
			int place = base + digit * stride;

			partition.ranks[filled] = order ? order[place] : place;
		}
	}
	return partition;
}

struct schedule schedule_radix(int world, const int *order, const int *radix, int axes)
{
	struct schedule schedule = schedule_new(world, axes);
	int stride = 1;

	for (int a = 0; a < axes; stride *= radix[a++])
		schedule.phase[a] = radix_phase(world, order, stride, radix[a]);
	assert(stride == world);
	return schedule;
}

static int common_divisor(int a, int b)
{
	return b == 0 ? a : common_divisor(b, a % b);
}

/* Visits places `stride` apart, from `start`, and cuts them into groups. */
static struct partition strided(int world, const int *order, int size, int stride, int start)
{
	struct partition partition = partition_blocks(world, size);

	for (int i = 0; i < world; i++) {
		int place = (int)(((long long)i * stride + start) % world);

		partition.ranks[i] = order ? order[place] : place;
	}
	return partition;
}

static void groups_average(const struct partition *partition, double *x)
{
	const int *group = partition->ranks;

	PARTITION_GROUPS (partition, g, group) {
		double sum = 0;

		for (int i = 0; i < partition->sizes[g]; i++)
			sum += x[group[i]];
		for (int i = 0; i < partition->sizes[g]; i++)
			x[group[i]] = sum / partition->sizes[g];
	}
}

/* Diffusion of some ranks' weights: x[probes][world] starts as a unit vector for each of them; its
 * remaining variance is the part that has not reached the others. */
struct spread {
	int world, probes;
	double *x, *next;
};

enum { PROBED = 32 };

static void spread_begin(struct spread *spread)
{
	memset(spread->x, 0, (size_t)spread->probes * (size_t)spread->world * sizeof(*spread->x));
	for (int k = 0; k < spread->probes; k++)
		spread->x[k * spread->world + k * spread->world / spread->probes] = 1;
}

/* Remaining variance after the groups of `partition` average; the vectors are in spread->next. */
static double spread_after(const struct spread *spread, const struct partition *partition)
{
	double left = 0;

	memcpy(spread->next, spread->x,
	       (size_t)spread->probes * (size_t)spread->world * sizeof(*spread->x));
	for (int k = 0; k < spread->probes; k++) {
		double *x = spread->next + k * spread->world;

		groups_average(partition, x);
		for (int i = 0; i < spread->world; i++)
			left += (x[i] - 1.0 / spread->world) * (x[i] - 1.0 / spread->world);
	}
	return left;
}

/* Finds the start of a stride's groups, of `size` possible ones, with the least remaining variance.
 */
static struct partition best_start(struct spread *spread, const int *order, int size, int stride)
{
	struct partition best = { 0 };
	double least = INFINITY;

	for (int start = 0; start < size && start < spread->world; start++) {
		struct partition phase = strided(spread->world, order, size, stride, start);
		double left = spread_after(spread, &phase);

		if (left < least) {
			partition_release(&best);
			best = phase;
			least = left;
		} else {
			partition_release(&phase);
		}
	}
	spread_after(spread, &best);
	memcpy(spread->x, spread->next,
	       (size_t)spread->probes * (size_t)spread->world * sizeof(*spread->x));
	if (least < 1e-9) /* within rounding errors */
		spread_begin(spread);
	return best;
}

/* Phase p groups places a stride of size^p apart, like digits, so that a rank passes the averages
 * of one phase to ranks that were not part of them. */
struct schedule schedule_rotating(int world, const int *order, int size, int phases)
{
	struct schedule schedule = schedule_new(world, phases);
	struct spread spread = { .world = world, .probes = world < PROBED ? world : PROBED };
	int power = 1;

	spread.x = xcalloc((size_t)spread.probes * (size_t)world, sizeof(*spread.x));
	spread.next = xcalloc((size_t)spread.probes * (size_t)world, sizeof(*spread.next));
	spread_begin(&spread);
	for (int p = 0; p < phases; p++) {
		int stride = power % world;

		while (common_divisor(world, stride) != 1)
			stride = (stride + 1) % world;
		schedule.phase[p] = best_start(&spread, order, size, stride);
		power = (int)((long long)power * size % world);
	}
	free(spread.x);
	free(spread.next);
	return schedule;
}

struct schedule schedule_flat(int world, const int *order)
{
	struct schedule schedule = schedule_new(world, 1);

	schedule.phase[0] = partition_flat(world, order);
	return schedule;
}

void schedule_copy(struct schedule *to, const struct schedule *from)
{
	*to = schedule_new(from->world, from->phases);
	for (int p = 0; p < from->phases; p++)
		partition_copy(&to->phase[p], &from->phase[p]);
}

bool partition_equal(const struct partition *a, const struct partition *b)
{
	return a->groups == b->groups &&
	       memcmp(a->sizes, b->sizes, (size_t)a->groups * sizeof(int)) == 0 &&
	       memcmp(a->ranks, b->ranks, (size_t)partition_world(a) * sizeof(int)) == 0;
}

bool schedule_equal(const struct schedule *a, const struct schedule *b)
{
	bool equal = a->world == b->world && a->phases == b->phases;

	for (int p = 0; equal && p < a->phases; p++)
		equal = partition_equal(&a->phase[p], &b->phase[p]);
	return equal;
}

void schedule_release(struct schedule *schedule)
{
	for (int p = 0; p < schedule->phases; p++)
		partition_release(&schedule->phase[p]);
	free(schedule->phase);
	*schedule = (struct schedule){ 0 };
}

/* Exact consensus is tested with integers modulo a prime, where means are exact. If the schedule
 * reaches consensus, two random vectors do; if it does not, both do with a probability of 2^-61. */
enum { PRIME = INT_MAX, PROBES = 2 }; /* 2^31 - 1 */

static uint64_t inverse(uint64_t x) /* x^(PRIME - 2), by Fermat */
{
	uint64_t result = 1;

	for (uint64_t left = PRIME - 2; left; left /= 2, x = x * x % PRIME)
		if (left & 1)
			result = result * x % PRIME;
	return result;
}

static void average_whole(const struct partition *partition, uint64_t *x)
{
	const int *group = partition->ranks;

	PARTITION_GROUPS (partition, g, group) {
		uint64_t sum = 0;

		for (int i = 0; i < partition->sizes[g]; i++)
			sum += x[group[i]];
		sum = sum % PRIME * inverse((uint64_t)partition->sizes[g]) % PRIME;
		for (int i = 0; i < partition->sizes[g]; i++)
			x[group[i]] = sum;
	}
}

static bool all_equal(const uint64_t *x, int count)
{
	for (int i = 1; i < count; i++)
		if (x[i] != x[0])
			return false;
	return true;
}

/* Steps from phase `start` until x reaches consensus; `most` + 1 if it takes more than `most`. */
static int steps_to_agree(const struct schedule *schedule, int start, int most, uint64_t *x)
{
	int steps = 0;

	for (; steps <= most && !all_equal(x, schedule->world); steps++)
		average_whole(&schedule->phase[(start + steps) % schedule->phases], x);
	return steps;
}

int schedule_exact_after(const struct schedule *schedule)
{
	int most = 2 * schedule->phases, longest = 1;
	SCOPED_FREE uint64_t *x = xcalloc((size_t)schedule->world, sizeof(*x));

	for (int start = 0; start < schedule->phases && longest <= most; start++)
		for (uint64_t probe = 0; probe < PROBES && longest <= most; probe++) {
			const struct draw draw = { .stream = probe };
			int steps;

			for (int i = 0; i < schedule->world; i++)
				x[i] = draw_below(&draw, (uint64_t)i, PRIME);
			steps = steps_to_agree(schedule, start, most, x);
			longest = steps > longest ? steps : longest;
		}
	return longest <= most ? longest : 0;
}

/* Subtracts the mean and normalises the rest. Returns its former length. */
static double centre(double *x, int count)
{
	double mean = 0, square = 0, length;

	for (int i = 0; i < count; i++)
		mean += x[i] / count;
	for (int i = 0; i < count; i++) {
		x[i] -= mean;
		square += x[i] * x[i];
	}
	length = sqrt(square);
	for (int i = 0; i < count && length > 0; i++)
		x[i] /= length;
	return length;
}

/* Largest singular value, orthogonal to the mean, of P = W(k-1) ... W(0): by power iteration with
 * P'P, whose factors are the same, as each is symmetric, there and back. */
double schedule_contraction(const struct schedule *schedule)
{
	enum { ITERATIONS = 1000 };
	const struct draw draw = { .stream = PROBES };
	int world = schedule->world, exact = schedule_exact_after(schedule), k = schedule->phases;
	double *x, square = 1, before = 0;

	if (exact > 0 && exact <= k)
		return 0;
	x = xcalloc((size_t)world, sizeof(*x));
	for (int i = 0; i < world; i++)
		x[schedule->phase[0].ranks[i]] = (double)draw_below(&draw, (uint64_t)i, PRIME);
	centre(x, world);
	for (int i = 0; i < ITERATIONS && fabs(square - before) > 1e-12 * square; i++) {
		before = square;
		for (int p = 0; p < k; p++)
			groups_average(&schedule->phase[p], x);
		for (int p = k; p-- > 0;)
			groups_average(&schedule->phase[p], x);
		square = centre(x, world);
	}
	free(x);
	return sqrt(square);
}

/* `seen` [world] is scratch. */
static int check_phase(const struct partition *partition, int world, bool *seen, struct error *err)
{
	memset(seen, 0, (size_t)world * sizeof(*seen));
	for (int g = 0; g < partition->groups; g++)
		if (partition->sizes[g] <= 0)
			return error_set(err, "a group of ranks is empty");
	if (partition_world(partition) != world)
		return error_set(err, "the groups contain %d ranks, expected %d",
				 partition_world(partition), world);
	for (int i = 0; i < world; i++) {
		int rank = partition->ranks[i];

		if (rank < 0 || rank >= world)
			return error_set(err, "invalid rank in a group; ranks are 0 to %d",
					 world - 1);
		if (seen[rank])
			return error_set(err, "duplicate rank %d", rank);
		seen[rank] = true;
	}
	return 0;
}

int schedule_check(const struct schedule *schedule, struct error *err)
{
	SCOPED_FREE bool *seen = NULL;

	if (schedule->world <= 0 || schedule->phases <= 0)
		return error_set(err, "the group schedule has no ranks");
	seen = xcalloc((size_t)schedule->world, sizeof(*seen));
	for (int p = 0; p < schedule->phases; p++)
		if (check_phase(&schedule->phase[p], schedule->world, seen, err) < 0)
			return error_prefix(err, "phase %d", p);
	return 0;
}

struct json *partition_json(const struct partition *partition)
{
	struct json *groups = json_array_new();
	const int *group = partition->ranks;

	PARTITION_GROUPS (partition, g, group) {
		struct json *ranks = json_add_array(groups, NULL);

		for (int i = 0; i < partition->sizes[g]; i++)
			json_add_count(ranks, NULL, (uint64_t)group[i]);
	}
	return groups;
}

struct json *schedule_json(const struct schedule *schedule)
{
	struct json *phases = json_array_new();

	for (int p = 0; p < schedule->phases; p++)
		json_add(phases, NULL, partition_json(&schedule->phase[p]));
	return phases;
}

static size_t json_ranks(const struct json *groups)
{
	size_t count = 0;

	for (size_t g = 0; g < json_size(groups); g++)
		count += json_size(json_at(groups, g));
	return count;
}

/* Invalid ranks become -1, which schedule_check reports. */
static struct partition partition_from(const struct json *groups, size_t world)
{
	size_t count = json_size(groups), filled = 0;
	struct partition partition = partition_cut((int)world, NULL, (int)count);

	for (size_t g = 0; g < count; g++) {
		const struct json *group = json_at(groups, g);

		partition.sizes[g] = (int)json_size(group);
		for (size_t i = 0; i < json_size(group); i++) {
			uint64_t rank = json_count(json_at(group, i), UINT64_MAX);

			partition.ranks[filled++] = rank < world ? (int)rank : -1;
		}
	}
	return partition;
}

int schedule_from_json(struct schedule *out, const struct json *json, struct error *err)
{
	size_t world = json_ranks(json_at(json, 0)), phases = json_size(json);
	struct schedule schedule;

	if (world == 0 || world > INT_MAX || phases > INT_MAX)
		return error_set(err, "the group schedule has no ranks");
	for (size_t p = 0; p < phases; p++) {
		size_t ranks = json_ranks(json_at(json, p));

		if (ranks != world)
			return error_set(err,
					 "phase %zu: the groups contain %zu ranks, expected %zu", p,
					 ranks, world);
	}
	schedule = schedule_new((int)world, (int)phases);
	for (size_t p = 0; p < phases; p++)
		schedule.phase[p] = partition_from(json_at(json, p), world);
	if (schedule_check(&schedule, err) < 0) {
		schedule_release(&schedule);
		return -1;
	}
	*out = schedule;
	return 0;
}

/* Consensus distance of a schedule: drift of the ranks between exact averages. */

enum {
	WALKS = 64,  /* random walks in parallel, one for each bit of a draw */
	SETTLED = 32 /* steps until they are stationary */
};

/* Each rank's weights move by an update of variance 1. The draws follow `order`, so that
 * renumbering the ranks changes nothing. */
static void move_walks(double (*x)[WALKS], int world, const int *order, uint64_t step)
{
	for (int i = 0; i < world; i++) {
		uint64_t signs = draw_u64(&(struct draw){ .stream = step }, (uint64_t)i);

		for (int k = 0; k < WALKS; k++)
			x[order[i]][k] += 2 * (int)(signs >> k & 1) - 1;
	}
}

static void average_walks(double (*x)[WALKS], const struct partition *partition)
{
	const int *group = partition->ranks;

	PARTITION_GROUPS (partition, g, group) {
		double mean[WALKS] = { 0 };

		for (int i = 0; i < partition->sizes[g]; i++)
			for (int k = 0; k < WALKS; k++)
				mean[k] += x[group[i]][k];
		for (int k = 0; k < WALKS; k++)
			mean[k] /= partition->sizes[g];
		for (int i = 0; i < partition->sizes[g]; i++)
			memcpy(x[group[i]], mean, sizeof(mean));
	}
}

static double variance(double (*x)[WALKS], int world)
{
	double all = 0, sum[WALKS] = { 0 }, squares[WALKS] = { 0 };

	for (int rank = 0; rank < world; rank++)
		for (int k = 0; k < WALKS; k++) {
			sum[k] += x[rank][k];
			squares[k] += x[rank][k] * x[rank][k];
		}
	for (int k = 0; k < WALKS; k++)
		all += squares[k] / world - sum[k] / world * sum[k] / world;
	return fmax(all / WALKS, 0);
}

double schedule_distance(const struct schedule *schedule)
{
	SCOPED_FREE double(*x)[WALKS] = xcalloc((size_t)schedule->world, sizeof(*x));
	int phases = schedule->phases, before = (SETTLED + phases - 1) / phases * phases;
	double sum = 0;

	for (int step = 0; step < before + phases; step++) {
		move_walks(x, schedule->world, schedule->phase[0].ranks, (uint64_t)step);
		average_walks(x, &schedule->phase[step % phases]);
		sum += step < before ? 0 : variance(x, schedule->world);
	}
	return sqrt(sum / phases);
}
