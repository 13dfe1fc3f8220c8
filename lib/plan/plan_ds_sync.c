/*
 * Schedules of groups as candidates: mixed radix over several orders of the ranks, with phases of
 * near ranks repeated if far ones are slow, and approximate schedules if none is exact. The best of
 * them are improved by local search.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/plan/plan_draft.h"
#include "lib/plan/plan_search.h"
#include "lib/plan/plan_shape.h"
#include "lib/system/clock.h"

enum {
	REPEATS = 7,	    /* near phases for each far one */
	ROTATING = 8,	    /* largest rotating group */
	SLOTS = 2 * ORDERS, /* per order the best plain shape and the best with repeats */
	IMPROVED = 3,	    /* number of shapes that local search starts from */
};

/* A plan with a longer period, in which ranks drift apart, must take less than this fraction of
 * another's time. */
static const double TIE = 0.95;

/* If no schedule is exact within the period: largest remaining fraction of the distance from the
 * mean after it. */
static const double LEFT = 0.05;

/* Maximum log2 by which a distance can shrink: the bits of a float. */
static const double FLOAT_BITS = 24;

struct choice {
	const struct plan_draft *draft;
	bool compressed;
	struct cost_env env;		/* cost model of the averaged vector */
	struct plan_shape slots[SLOTS]; /* length 0: none */
	/* State for the current order of the ranks. */
	const struct plan_order *order;
	struct plan_shape *plain, *repeated; /* its slots */
	struct radix_cost {
		int stride, radix;
		struct cost cost;
	} * costs;
	size_t cost_count;
};

static struct schedule whole_schedule(const struct choice *choice, const struct plan_shape *shape,
				      const int *order)
{
	return plan_shape_schedule(shape, choice->env.world, order, &choice->draft->layout.rack);
}

/* Mean time of a step, given the `costs` of the base phases. */
static double step_seconds(const struct choice *choice, const struct plan_shape *shape,
			   const struct cost *costs)
{
	const struct plan_draft *draft = choice->draft;
	double sum = 0;

	for (int p = 0; p < shape->length; p++) {
		const struct cost *cost = &costs[shape->sequence[p]];

		sum += cost->codec_s + plan_exposed(draft, cost->seconds, draft->env->ds_overlap);
	}
	return draft->compute_s + sum / shape->length;
}

/* True if averages are exact, or close enough, within the period. */
static bool agrees(const struct choice *choice, struct plan_shape *shape)
{
	int period = choice->draft->env->consensus_period;
	SCOPED(schedule_release) struct schedule schedule = { 0 };
	double contraction;

	if (shape->kind == SHAPE_RADIX || shape->kind == SHAPE_RADIX_AND_ALL) {
		shape->exact_after = plan_shape_wait(shape);
		return shape->exact_after <= period;
	}
	schedule = whole_schedule(choice, shape, choice->order->ranks);
	shape->exact_after = schedule_exact_after(&schedule);
	contraction = schedule_contraction(&schedule);
	if (shape->exact_after > 0)
		return shape->exact_after <= period;
	return pow(contraction, (double)period / shape->length) <= LEFT;
}

static void keep_if_better(const struct choice *choice, struct plan_shape *slot,
			   struct plan_shape *shape, const struct cost *costs)
{
	shape->step_s = step_seconds(choice, shape, costs);
	if ((slot->length == 0 || shape->step_s < slot->step_s * TIE) && agrees(choice, shape))
		*slot = *shape;
}

/*
 * Repeats give way to islands, which cross the slow links as rarely, and are more accurate. They
 * also need a far phase that reconciles the racks. A sparse average leaves most weights untouched,
 * so racks that rarely meet train different models, whose mean is worse than each of them.
 */
static bool allows_repeats(const struct choice *choice)
{
	const struct plan_env *env = choice->draft->env;

	if (choice->compressed && env->codec.very_sparse)
		return false;
	return !env->skewed && !(env->adam && env->islands);
}

/* Considers the shape, plain and with repeats, given the `costs` of its base phases. */
static void consider(struct choice *choice, struct plan_shape shape, const struct cost *costs)
{
	double seconds[SHAPE_SEQUENCE];

	for (int base = 0; base < shape.bases; base++)
		seconds[base] = costs[base].seconds + costs[base].codec_s;
	if (shape.kind != SHAPE_RADIX_AND_ALL) {
		plan_shape_plain(&shape);
		keep_if_better(choice, choice->plain, &shape, costs);
	}
	for (int repeats = 1; repeats <= REPEATS && allows_repeats(choice); repeats++)
		if (plan_shape_repeat(&shape, seconds, repeats))
			keep_if_better(choice, choice->repeated, &shape, costs);
}

static struct cost phase_cost(const struct choice *choice, const struct cost_env *env,
			      const struct partition *phase)
{
	return choice->compressed ? cost_differences(env, phase) : cost_auto(env, phase);
}

/* Cost of groups of `radix` ranks `stride` places apart; cached, as factorisations share them. */
static struct cost radix_cost(struct choice *choice, int stride, int radix)
{
	int world = choice->env.world, all[3] = { stride, radix, world / stride / radix };
	SCOPED(schedule_release) struct schedule schedule = { 0 };
	struct radix_cost found = { .stride = stride, .radix = radix };

	for (size_t i = 0; i < choice->cost_count; i++)
		if (choice->costs[i].stride == stride && choice->costs[i].radix == radix)
			return choice->costs[i].cost;
	schedule = schedule_radix(world, choice->order->ranks, all, 3);
	found.cost = phase_cost(choice, &choice->env, &schedule.phase[1]);
	ARRAY_APPEND(choice->costs, choice->cost_count, found);
	return found.cost;
}

/* All ordered factorisations whose first factors are in `shape`. */
static void factorise(struct choice *choice, struct plan_shape *shape, struct cost *costs,
		      int stride)
{
	int left = choice->env.world / stride;

	if (left == 1) {
		struct plan_shape with_all = *shape;

		consider(choice, *shape, costs);
		with_all.kind = SHAPE_RADIX_AND_ALL;
		costs[shape->bases] = radix_cost(choice, 1, choice->env.world);
		consider(choice, with_all, costs);
		return;
	}
	if (shape->bases == SHAPE_AXES)
		return;
	for (int radix = 2; radix <= left; radix++) {
		if (left % radix != 0 || radix == choice->env.world)
			continue;
		costs[shape->bases] = radix_cost(choice, stride, radix);
		shape->radix[shape->bases++] = radix;
		factorise(choice, shape, costs, stride * radix);
		shape->bases--;
	}
}

static void base_costs(const struct choice *choice, const struct plan_shape *shape,
		       const int *order, struct cost *costs)
{
	SCOPED(schedule_release)
	struct schedule bases =
		plan_shape_bases(shape, choice->env.world, order, &choice->draft->layout.rack);

	for (int p = 0; p < bases.phases; p++)
		costs[p] = phase_cost(choice, &choice->env, &bases.phase[p]);
}

static void consider_bases(struct choice *choice, const struct plan_shape *shape)
{
	struct cost costs[SHAPE_SEQUENCE];

	base_costs(choice, shape, choice->order->ranks, costs);
	consider(choice, *shape, costs);
}

/* Considers approximate schedules, for worlds without an exact one within the period. */
static void consider_inexact(struct choice *choice)
{
	const struct plan_layout *layout = &choice->draft->layout;

	for (int size = 2; size <= ROTATING && size < choice->env.world; size++)
		for (int phases = 2; phases <= SHAPE_AXES; phases++)
			consider_bases(choice, &(struct plan_shape){ .kind = SHAPE_ROTATION,
								     .size = size,
								     .bases = phases });
	if (choice->order == &choice->draft->orders[ORDER_MAJOR] && layout->racks > 1 &&
	    layout->racks < choice->env.world)
		consider_bases(choice, &(struct plan_shape){ .kind = SHAPE_RACKS, .bases = 2 });
}

static bool is_prime(int n)
{
	for (int i = 2; i * i <= n; i++)
		if (n % i == 0)
			return false;
	return true;
}

/* Equal orders may have several names, of which the first is used. */
static bool is_repeated(const struct plan_draft *draft, size_t order)
{
	for (size_t o = 0; o < order; o++)
		if (draft->orders[o].ranks &&
		    plan_orders_equal(draft, &draft->orders[o], &draft->orders[order]))
			return true;
	return false;
}

static void consider_order(struct choice *choice, size_t order)
{
	bool exact = !is_prime(choice->env.world) && choice->draft->env->consensus_period > 1;
	struct cost costs[SHAPE_AXES + 1];

	choice->order = &choice->draft->orders[order];
	if (!choice->order->ranks || is_repeated(choice->draft, order))
		return;
	choice->plain = &choice->slots[2 * order];
	choice->repeated = choice->plain + 1;
	choice->cost_count = 0;
	if (exact)
		factorise(choice, &(struct plan_shape){ .kind = SHAPE_RADIX }, costs, 1);
	else
		consider_inexact(choice);
}

double plan_contraction_per_s(const struct plan *plan)
{
	if (plan->exact_after > 0)
		return FLOAT_BITS * log(2) / (plan->exact_after * plan->step_s);
	return -log(fmax(schedule_contraction(&plan->schedule), exp2(-FLOAT_BITS))) /
	       (plan->schedule.phases * plan->step_s);
}

static void add_plan(const struct choice *choice, const struct plan_shape *shape, const int *order,
		     const char *order_name)
{
	const struct plan_draft *draft = choice->draft;
	SCOPED_FREE char *name = plan_shape_name(shape, order_name);
	struct plan plan = { .kind = PLAN_DS_SYNC,
			     .compressed = choice->compressed,
			     .name = xasprintf("%s%s", name,
					       choice->compressed ? ", compressed" : ""),
			     .schedule = whole_schedule(choice, shape, order),
			     .compute_s = draft->compute_s,
			     .exact_after = shape->exact_after };
	struct cost_env env = choice->env;
	double exposed = 0, slowest = -1;

	env.brief = false;
	for (int p = 0; p < plan.schedule.phases; p++) {
		struct cost cost = phase_cost(choice, &env, &plan.schedule.phase[p]);

		exposed += plan_exposed(draft, cost.seconds, draft->env->ds_overlap);
		plan.comm_s += cost.seconds / plan.schedule.phases;
		plan.codec_s += cost.codec_s / plan.schedule.phases;
		plan.bytes_sent += cost.bytes_sent / plan.schedule.phases;
		if (cost.seconds <= slowest)
			continue;
		slowest = cost.seconds;
		free(plan.bottleneck);
		plan.bottleneck = plan_bottleneck(&env, &cost);
	}
	plan.step_s = plan.compute_s + plan.codec_s + exposed / plan.schedule.phases;
	plan.contraction_per_s = plan_contraction_per_s(&plan);
	plan_list_add(draft->out, &plan);
}

struct trial {
	const struct choice *choice;
	const struct plan_shape *shape;
};

static double trial_seconds(void *arg, const int *order)
{
	const struct trial *trial = arg;
	struct cost costs[SHAPE_SEQUENCE];

	base_costs(trial->choice, trial->shape, order, costs);
	return step_seconds(trial->choice, trial->shape, costs);
}

/* Adds the shape of a slot on a better order, if the search finds one in `seconds`. */
static void improve(const struct choice *choice, size_t slot, double seconds)
{
	const struct plan_shape *shape = &choice->slots[slot];
	const struct plan_order *from = &choice->draft->orders[slot / 2];
	size_t bytes = (size_t)choice->env.world * sizeof(int);
	struct trial trial = { choice, shape };
	struct plan_search search = { .order = xmalloc(bytes),
				      .world = choice->env.world,
				      .seconds = trial_seconds,
				      .arg = &trial,
				      .seed = choice->draft->env->seed + 1 + slot,
				      .deadline = clock_now() + seconds };

	memcpy(search.order, from->ranks, bytes);
	if (plan_search_run(&search) * PLAN_TIE < shape->step_s)
		add_plan(choice, shape, search.order, "own order");
	free(search.order);
}

/* Fastest slot that is not `done`; SLOTS: none. */
static size_t next_best(const struct choice *choice, const bool *done)
{
	size_t best = SLOTS;

	for (size_t s = 0; s < SLOTS; s++)
		if (choice->slots[s].length > 0 && !done[s] &&
		    (best == SLOTS || choice->slots[s].step_s < choice->slots[best].step_s))
			best = s;
	return best;
}

/* Drops repeats that save no time. */
static void drop_idle_repeats(struct choice *choice)
{
	for (size_t s = 0; s < SLOTS; s += 2)
		if (choice->slots[s].length > 0 &&
		    choice->slots[s + 1].step_s > choice->slots[s].step_s * TIE)
			choice->slots[s + 1].length = 0;
}

void plan_add_ds_sync(struct plan_draft *draft, bool compressed)
{
	struct choice choice = { .draft = draft, .compressed = compressed, .env = draft->cost };
	bool done[SLOTS] = { false };

	choice.env.brief = true;
	choice.env.bytes *= draft->env->momentum ? 2 : 1;
	for (size_t order = 0; order < ORDERS; order++)
		consider_order(&choice, order);
	drop_idle_repeats(&choice);
	for (size_t s = 0; s < SLOTS; s++)
		if (choice.slots[s].length > 0)
			add_plan(&choice, &choice.slots[s], draft->orders[s / 2].ranks,
				 draft->orders[s / 2].name);
	for (int i = 0; i < IMPROVED && draft->env->search_s > 0; i++) {
		size_t slot = next_best(&choice, done);
		double left = draft->deadline - clock_now();

		if (slot == SLOTS || left <= 0)
			break;
		done[slot] = true;
		improve(&choice, slot, left / (IMPROVED - i));
	}
	free(choice.costs);
}
