/* The synchronisation strategies: one line each. */
#include "runtime/sync/registry.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "runtime/sync/core/sync.h"

#define STRATEGIES(X)          \
	X(bsp)                 \
	X(local_sgd)           \
	X(diloco)              \
	X(fedavg)              \
	X(fedprox)             \
	X(scaffold)            \
	X(fedchain)            \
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
	X(auto)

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
		struct buf names = { 0 };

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
		buf_release(&names);
	}
}
