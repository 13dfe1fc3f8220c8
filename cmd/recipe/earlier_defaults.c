/* Completes the recipe of a run that an earlier version stored. */
#include "cmd/recipe/earlier_defaults.h"

#include <stdio.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "runtime/job/job_kind.h"

/* This is not a default of recipe version 1, because a new run must ask for seeded noise. */
static void keep_seeded_noise(struct settings *recorded, const char *section, const char *path)
{
	SCOPED_FREE char *scheme = xasprintf("%s.scheme", section);
	SCOPED_FREE char *noise = xasprintf("%s.noise", section);

	if (recipe_is(recorded, scheme, "dp_sign") && !settings_find(recorded, noise))
		settings_set(recorded, noise, "seeded", (struct location){ .file = path });
}

void keep_earlier_defaults(struct settings *recorded, const char *path)
{
	bool text = recipe_is(recorded, "data.format", "text");
	const struct {
		bool applies;
		const char *key, *value;
	} added[] = {
		{ true, "version", "1" },
		{ text, "data.plain", "yes" },
		{ text, "data.exact_tokens", "no" },
		{ recipe_is(recorded, "data.format", "images"), "data.xmp", "no" },
		{ settings_has(recorded, "compress.feedback"), "compress.target", "gradients" },
		{ settings_has(recorded, "data.format"), "data.shuffle", "full" },
		{ recipe_is(recorded, "sync.strategy", "ds_sync"), "sync.islands", "none" },
		{ job_kind_of(recorded) != JOB_KIND_BUILTIN, "outputs_limit", "0" },
		{ job_kind_of(recorded) == JOB_KIND_COMMAND, "sync.by_host", "no" },
		{ job_kind_of(recorded) == JOB_KIND_COMMAND, "train.share", "equal" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(added); i++)
		if (added[i].applies && !settings_find(recorded, added[i].key))
			settings_set(recorded, added[i].key, added[i].value,
				     (struct location){ .file = path });
	keep_seeded_noise(recorded, "compress", path);
	for (size_t i = 0;; i++) {
		char rule[48];

		snprintf(rule, sizeof(rule), "compress.rules.%zu", i);
		if (!settings_has(recorded, rule))
			break;
		keep_seeded_noise(recorded, rule, path);
	}
}
