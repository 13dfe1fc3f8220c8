/* Updates of a parameter shard. */
#include "runtime/sync/server/param_shard.h"

#include <math.h>
#include <string.h>

#include "lib/base/numbers.h"
#include "runtime/device/cpu.h"

static void param_shard_note(struct param_shard *shard, double staleness)
{
	shard->recent[shard->noted++ % PARAM_SHARD_RECENT] = staleness;
}

/* Updates and staleness are in fractions of a step. A product and a sum, so that the result is the
 * same on every CPU. */
static void apply(struct param_shard *shard, float *update, uint64_t staleness)
{
	double missed = (double)staleness / (double)shard->ledger.workers;
	double factor = dampening_factor(&shard->dampening, missed);

	cpu_scale(update, (float)(shard->scale * factor), shard->count);
	cpu_add(shard->values, update, shard->count);
	++*shard->version;
	param_shard_note(shard, (double)staleness);
}

static float *held_of(struct param_shard *shard, size_t worker)
{
	return shard->held + worker * shard->count;
}

/* All updates of a round come from the same weights. */
static void finish_round(struct param_shard *shard)
{
	for (size_t w = 0; w < shard->ledger.workers; w++)
		apply(shard, held_of(shard, w), 0);
}

static void apply_made_from(struct param_shard *shard, uint64_t version, float *update)
{
	uint64_t now = *shard->version;

	apply(shard, update, now > version ? now - version : 0);
}

static void put_off(struct param_shard *shard, const struct param_shard_update *update)
{
	uint64_t *waiting = &shard->waiting[update->worker];

	if (*waiting)
		param_shard_note(shard, NAN);
	*waiting = update->version + 1;
	memcpy(held_of(shard, update->worker), shard->update, shard->count * sizeof(float));
}

/* Accepting one update may allow others. */
static void take_waiting(struct param_shard *shard)
{
	size_t workers = shard->ledger.workers, passed = 0;

	for (size_t w = 0; passed < workers; w = (w + 1) % workers) {
		uint64_t waiting = shard->waiting[w];

		passed++;
		if (!waiting || !shard->judge->takes(shard->judge->arg, w, held_of(shard, w)))
			continue;
		apply_made_from(shard, waiting - 1, held_of(shard, w));
		shard->waiting[w] = passed = 0;
	}
}

static void param_shard_judge_update(struct param_shard *shard,
				     const struct param_shard_update *update)
{
	switch (shard->judge->judge(shard->judge->arg, update->worker, shard->update,
				    update->own)) {
	case PARAM_SHARD_REFUSED: param_shard_note(shard, NAN); return;
	case PARAM_SHARD_WAITS: put_off(shard, update); return;
	case PARAM_SHARD_TAKEN: apply_made_from(shard, update->version, shard->update);
	}
	take_waiting(shard);
}

bool param_shard_take(struct param_shard *shard, const struct param_shard_update *update)
{
	enum ledger_entry entry = ledger_enter(&shard->ledger, update->worker, update->clock);

	if (entry != LEDGER_NEW)
		return entry == LEDGER_SEEN;
	if (!shard->rounds) {
		memcpy(shard->update, update->floats, shard->count * sizeof(float));
		if (shard->judge)
			param_shard_judge_update(shard, update);
		else
			apply_made_from(shard, update->version, shard->update);
		return true;
	}
	memcpy(held_of(shard, update->worker), update->floats, shard->count * sizeof(float));
	if (ledger_slowest(&shard->ledger) == update->clock)
		finish_round(shard);
	return true;
}

void param_shard_report(const struct param_shard *shard, double *staleness, double *most,
			double *accepted)
{
	size_t count = shard->noted < PARAM_SHARD_RECENT ? shard->noted : PARAM_SHARD_RECENT,
	       taken = 0;
	double late[PARAM_SHARD_RECENT];

	for (size_t i = 0; i < count; i++)
		if (!isnan(shard->recent[i]))
			late[taken++] = shard->recent[i];
	*staleness = numbers_median(late, taken);
	*most = taken ? late[taken - 1] : NAN;
	*accepted = count ? (double)taken / (double)count : NAN;
}
