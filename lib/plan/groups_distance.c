/* Consensus distance of a schedule: drift of the ranks between exact averages. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/draw.h"
#include "lib/base/memory.h"
#include "lib/plan/groups.h"

enum {
	PROBES = 64, /* random walks in parallel, one for each bit of a draw */
	SETTLED = 32 /* steps until they are stationary */
};

struct walks {
	double (*x)[PROBES]; /* [world] */
	int world;
};

/* Each rank's weights move by an update of variance 1. */
static void groups_distance_move(struct walks *walks, uint64_t step)
{
	for (int rank = 0; rank < walks->world; rank++) {
		uint64_t signs = draw_u64(&(struct draw){ .stream = step }, (uint64_t)rank);

		for (int k = 0; k < PROBES; k++)
			walks->x[rank][k] += 2 * (int)(signs >> k & 1) - 1;
	}
}

static void groups_distance_average(struct walks *walks, const struct partition *partition)
{
	const int *group = partition->ranks;

	PARTITION_GROUPS (partition, g, group) {
		double mean[PROBES] = { 0 };

		for (int i = 0; i < partition->sizes[g]; i++)
			for (int k = 0; k < PROBES; k++)
				mean[k] += walks->x[group[i]][k];
		for (int k = 0; k < PROBES; k++)
			mean[k] /= partition->sizes[g];
		for (int i = 0; i < partition->sizes[g]; i++)
			memcpy(walks->x[group[i]], mean, sizeof(mean));
	}
}

static double variance(const struct walks *walks)
{
	double all = 0, sum[PROBES] = { 0 }, squares[PROBES] = { 0 };

	for (int rank = 0; rank < walks->world; rank++)
		for (int k = 0; k < PROBES; k++) {
			sum[k] += walks->x[rank][k];
			squares[k] += walks->x[rank][k] * walks->x[rank][k];
		}
	for (int k = 0; k < PROBES; k++)
		all += squares[k] / walks->world - sum[k] / walks->world * sum[k] / walks->world;
	return fmax(all / PROBES, 0);
}

double schedule_distance(const struct schedule *schedule)
{
	struct walks walks = { .world = schedule->world };
	int phases = schedule->phases, before = (SETTLED + phases - 1) / phases * phases;
	double sum = 0;

	walks.x = xcalloc((size_t)schedule->world, sizeof(*walks.x));
	for (int step = 0; step < before + phases; step++) {
		groups_distance_move(&walks, (uint64_t)step);
		groups_distance_average(&walks, &schedule->phase[step % phases]);
		sum += step < before ? 0 : variance(&walks);
	}
	free(walks.x);
	return sqrt(sum / phases);
}
