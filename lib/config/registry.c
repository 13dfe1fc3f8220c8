/* Registries of selectable implementations, and their common first member. */
#include "lib/config/registry.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"

/* Names in papers and in other tools that differ from an entry's in more than case and separators.
 */
static const struct {
	const char *alias, *name;
} aliases[] = {
	{ "allreduce", "bsp" },	   { "ring", "bsp" },	    { "ring-allreduce", "bsp" },
	{ "CHOCO-SGD", "choco" },  { "signSGD", "sign" },   { "1-bit", "onebit" },
	{ "1-bit SGD", "onebit" }, { "random-k", "randk" }, { "float16", "fp16" },
	{ "bfloat16", "bf16" },
};

/* Ignores case and separators: "DS-Sync" is ds_sync, and "Top-k" is topk. */
static bool is_spelling(const char *a, const char *b)
{
	for (;; a++, b++) {
		a += strspn(a, "-_ ");
		b += strspn(b, "-_ ");
		if (tolower((unsigned char)*a) != tolower((unsigned char)*b))
			return false;
		if (!*a)
			return true;
	}
}

/* DP-SGD is differentially private, so it must not select D-PSGD, which has the same letters. */
static bool is_private_sgd(const char *name)
{
	return suggest_same(name, "DP-SGD");
}

const struct entry *registry_find(const struct registry *registry, const char *name)
{
	if (is_private_sgd(name))
		return NULL;
	for (size_t i = 0; i < ARRAY_SIZE(aliases); i++)
		if (is_spelling(aliases[i].alias, name))
			name = aliases[i].name;
	for (size_t i = 0; registry->entries[i]; i++)
		if (is_spelling(registry->entries[i]->name, name))
			return registry->entries[i];
	return NULL;
}

void registry_report_unknown(const struct registry *registry, const struct setting *setting,
			     const char *name, struct problems *problems)
{
	const char *names[64];
	const char *near;
	size_t count = 0;

	while (registry->entries[count] && count < ARRAY_SIZE(names)) {
		names[count] = registry->entries[count]->name;
		count++;
	}
	near = suggest(name, names, count);
	if (is_private_sgd(name))
		problems_add(
			problems, setting->value_location,
			"unknown %s '%s'; for differential privacy, use the strategy fedavg with "
			"sync.noise_multiplier; for decentralised SGD, use dpsgd",
			registry->noun, name);
	else if (near)
		problems_add(problems, setting->value_location,
			     "unknown %s '%s'; did you mean '%s'?", registry->noun, name, near);
	else
		problems_add(problems, setting->value_location,
			     "unknown %s '%s'; see `dstrain list %s`", registry->noun, name,
			     registry->category);
}

void registry_expand(struct settings *given, const char *prefix, const char *key)
{
	struct setting *whole = settings_find(given, prefix);

	if (whole && whole->kind == SETTING_SCALAR) {
		SCOPED_FREE char *full = xasprintf("%s.%s", prefix, key);

		setting_rename(given, whole, full);
	}
}

void registry_read(const struct registry *registry, struct settings *given, const char *prefix,
		   const char *key, const char *fallback, struct part *part,
		   struct settings *resolved, struct problems *problems)
{
	struct opt row[] = {
		{ .key = key, .type = OPT_PART, .fallback = fallback, .summary = registry->noun },
		{ 0 }
	};
	SCOPED_FREE char *full = xasprintf("%s.%s", prefix, key);
	size_t before = problems->count;
	struct setting *name;

	registry_expand(given, prefix, key);
	opt_read(row, given, prefix, NULL, resolved, problems);
	name = settings_find(resolved, full);
	if (problems->count == before && name->kind == SETTING_SCALAR) {
		part->entry = registry_find(registry, name->values[0]);
		if (part->entry) {
			setting_replace(name, part->entry->name);
			part->params = xcalloc(1, part->entry->params_size);
			opt_read(part->entry->options, given, prefix, part->params, resolved,
				 problems);
		} else {
			registry_report_unknown(registry, name, name->values[0], problems);
		}
	}
	if (!part->entry) { /* its options are unknown */
		for (size_t i = 0; i < given->count; i++)
			if (strncmp(given->entries[i].key, prefix, strlen(prefix)) == 0)
				given->entries[i].used = true;
	}
}

struct part part_default(const struct registry *registry, const char *name)
{
	struct part part = { .entry = registry_find(registry, name) };

	assert(part.entry);
	part.params = xcalloc(1, part.entry->params_size);
	opt_defaults(part.entry->options, part.params);
	return part;
}

void part_release(struct part *part)
{
	if (part->entry && part->params)
		opt_release(part->entry->options, part->params);
	free(part->params);
	*part = (struct part){ 0 };
}
