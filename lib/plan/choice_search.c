/* The search of `--auto`. */
#include "lib/plan/choice_search.h"

#include <math.h>

void choice_search(struct choices *out, const struct choice_env *env)
{
	char settings[] = "sync=bsp compress=none", summary[] = "bsp", why[] = "default";
	struct choice choice = { .world = env->world,
				 .most = env->most,
				 .settings = settings,
				 .step_s = NAN,
				 .exact_s = NAN,
				 .single_s = NAN,
				 .factor = 1,
				 .summary = summary,
				 .why = why };

	*out = (struct choices){ 0 };
	choices_add(out, &choice);
}
