/* The synchronisation strategies: one line each. */
#include "runtime/sync/registry.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "runtime/sync/core/strategy.h"

#define STRATEGIES(X)          \
	X(bsp)                 \
	X(local_sgd)           \
	X(diloco)              \
	X(sparseloco)          \
	X(fedavg)              \
	X(fedprox)             \
	X(scaffold)            \
	X(fedgen)              \
	X(fedchain)            \
	X(fedbcd)              \
	X(ds_sync)             \
	X(robust)              \
	X(asp)                 \
	X(ssp)                 \
	X(bsp_ps)              \
	X(kardam)              \
	X(dpsgd)               \
	X(sgp)                 \
	X(choco)               \
	X(push_sum_compressed) \
	X(adpsgd)              \
	X(agp)                 \
	X(prague)              \
	X(dsgd_aau)            \
	X(coded_reduce)        \
	X(ist)                 \
	X(auto)                \
	X(auq_admm)            \
	X(gadmm)               \
	X(mspd)                \
	X(drs)                 \
	X(ds_lsr1)

#define DECLARE(name) extern const struct sync_strategy sync_##name;
#define ENTRY(name)   &sync_##name.entry,

STRATEGIES(DECLARE)

const struct registry sync_strategies = {
	.category = "sync",
	.noun = "sync strategy",
	.entries = (const struct entry *const[]){ STRATEGIES(ENTRY) NULL },
};

void sync_report_misplaced(struct settings *given, struct problems *problems)
{
	for (size_t i = 0; i < given->count; i++) {
		struct setting *setting = &given->entries[i];
		const char *key = setting->used || strncmp(setting->key, "sync.", 5) != 0
					  ? NULL
					  : setting->key + 5;
		SCOPED_BUF struct buf names = { 0 };

		for (const struct entry *const *at = sync_strategies.entries; key && *at; at++)
			for (const struct opt *row = (*at)->options; row && row->key; row++)
				if (strcmp(row->key, key) == 0)
					buf_addf(&names, "%s%s", names.length ? ", " : "",
						 (*at)->name);
		if (names.length)
			problems_add(problems, setting->place,
				     "unknown key '%s'; it needs one of these strategies: %s",
				     setting->key, buf_text(&names));
		setting->used |= names.length > 0;
	}
}

void sync_report_conflicts(const struct part *strategy, const struct settings *resolved,
			   struct problems *problems)
{
	const struct sync_strategy *chosen = PART_AS(strategy, struct sync_strategy);
	struct error err;

	if (chosen && chosen->planning.check && chosen->planning.check(strategy->params, &err) < 0)
		problems_add(problems, settings_find(resolved, "sync.strategy")->value_location,
			     "%s", err.text);
}

static void add_default_scheme(struct settings *given, const char *const *pair,
			       struct location place)
{
	const struct setting *scheme;

	registry_expand(given, "compress", "scheme");
	scheme = settings_find(given, "compress.scheme");
	if (scheme && (scheme->count != 1 || strcmp(scheme->values[0], pair[1]) != 0))
		return;
	for (; *pair; pair += 2) {
		SCOPED_FREE char *key = xasprintf("compress.%s", pair[0]);

		if (!settings_find(given, key))
			settings_set(given, key, pair[1], place);
	}
}

void sync_add_implied(struct settings *given)
{
	const struct sync_strategy *strategy;
	const struct setting *named;
	struct part part = { 0 };

	registry_expand(given, "sync", "strategy");
	named = settings_find(given, "sync.strategy");
	if (!named || named->count != 1)
		return;
	part.entry = registry_find(&sync_strategies, named->values[0]);
	strategy = PART_AS(&part, struct sync_strategy);
	if (strategy && strategy->compress)
		add_default_scheme(given, strategy->compress, named->value_location);
	if (strategy && strategy->planning.imply)
		strategy->planning.imply(given);
}
