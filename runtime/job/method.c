/* Finds the method of a strategy. */
#include "runtime/job/method.h"

#include "lib/config/setting.h"
#include "runtime/sync/core/sync.h"
#include "runtime/sync/registry.h"

const struct method *method_of(const struct part *strategy)
{
	static const struct method none;
	const struct sync_strategy *chosen = PART_AS(strategy, struct sync_strategy);

	return chosen && chosen->method ? chosen->method : &none;
}

/* The result has no options, and no entry if the name is missing or unknown. */
static struct part named_strategy(const struct settings *given)
{
	const struct setting *named = settings_find(given, "sync.strategy");

	if (!named || named->count != 1)
		return (struct part){ 0 };
	return (struct part){ .entry = registry_find(&sync_strategies, named->values[0]) };
}

void method_expand(struct settings *given)
{
	struct part strategy = named_strategy(given);
	const struct method *method = method_of(&strategy);

	if (method->rules.expand)
		method->rules.expand(given);
}

void method_defaults(struct settings *given)
{
	struct part strategy = named_strategy(given);
	const struct method *method = method_of(&strategy);

	if (method->rules.defaults)
		method->rules.defaults(PART_AS(&strategy, struct sync_strategy), given);
}
