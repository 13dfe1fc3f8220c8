/* The best evaluation of a run so far. */
#include "lib/checkpoint/best.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/units.h"

const char *const best_names[] = { "none", "accuracy", "loss", "r2", NULL };

bool best_take(struct best *best, uint64_t step, double value)
{
	bool better = best->step == 0 ||
		      (best->by == BEST_LOSS ? value < best->value : value > best->value);

	if (isnan(value) || (!better && value != best->value)) {
		best->since++;
		return false;
	}
	best->since = better ? 0 : best->since + 1;
	best->step = step;
	best->value = value;
	return true;
}

bool best_ends(const struct best *best, size_t patience)
{
	return patience && best->since >= patience;
}

char *best_show(char out[BEST_TEXT], const struct best *best)
{
	if (best->by == BEST_ACCURACY)
		snprintf(out, BEST_TEXT, "accuracy %.2f %%", 100 * best->value);
	else if (best->legacy_r2)
		snprintf(out, BEST_TEXT, "MSE %.4f times the baseline's", 1 - best->value);
	else if (best->by == BEST_R2)
		snprintf(out, BEST_TEXT, "R2 %.4f", best->value);
	else
		snprintf(out, BEST_TEXT, "loss %s", units_show_loss(best->value).text);
	return out;
}

void best_add_json(struct json *to, const struct best *best)
{
	struct json *json;

	if (best->by == BEST_NONE || best->step == 0)
		return;
	json = json_add_object(to, "best");
	json_add_text(json, "by", best_names[best->by]);
	json_add_real(json, "value", best->value);
	if (best->by == BEST_R2)
		json_add_bool(json, "standard_r2", !best->legacy_r2);
	json_add_count(json, "step", best->step);
	json_add_count(json, "evaluations_since", best->since);
}

struct best best_get_json(const struct json *from)
{
	const struct json *json = json_get(from, "best");
	const char *by = json_get_text(json, "by");
	struct best best = { .step = json_get_count(json, "step", 0),
			     .value = json_get_real(json, "value", NAN),
			     .since = json_get_count(json, "evaluations_since", 0) };

	for (uint32_t i = 0; by && best_names[i]; i++)
		if (strcmp(by, best_names[i]) == 0)
			best.by = i;
	best.legacy_r2 = best.by == BEST_R2 && !json_get_bool(json, "standard_r2", false);
	return best.by && best.step && !isnan(best.value) ? best : (struct best){ 0 };
}
