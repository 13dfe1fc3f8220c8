/* The network of a run and its plan, from links.json and plan.json. */
#include "cmd/report/network.h"

#include <math.h>

#include "cmd/cli/plan_label.h"
#include "cmd/report/racks.h"
#include "cmd/report/series.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/links/racks.h"
#include "lib/links/segment_index.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"

enum { HOSTS_SHOWN = 64, CANDIDATES_SHOWN = 8 };

/* Lowest known rate from `width` consecutive hosts to as many others; NAN: none is
 * known. */
static double slowest_between(const struct links *links, const double *rates, size_t from,
			      size_t to, size_t width)
{
	double slowest = NAN;

	for (size_t i = from; i < from + width && i < links->hosts; i++)
		for (size_t k = to; k < to + width && k < links->hosts; k++)
			if (i != k && isfinite(rates[i * links->hosts + k]))
				slowest = fmin(slowest, rates[i * links->hosts + k]);
	return slowest;
}

static struct json *bandwidth_json(const struct links *links)
{
	struct json *json = json_object_new(), *names = json_add_array(json, "hosts"), *rows;
	SCOPED_FREE double *rates = links_rates(links);
	size_t width = (links->hosts + HOSTS_SHOWN - 1) / HOSTS_SHOWN;

	json_add_count(json, "together", width);
	rows = json_add_array(json, "bytes_per_s");
	for (size_t from = 0; from < links->hosts; from += width) {
		struct json *row = json_add_array(rows, NULL);

		json_add_text(names, NULL, links->names[from]);
		for (size_t to = 0; to < links->hosts; to += width)
			series_add_number(row, slowest_between(links, rates, from, to, width));
	}
	return json;
}

void network_add_links(struct json *to, const char *dir)
{
	SCOPED_JSON struct json *json = run_file_json(dir, RUNDIR_LINKS);
	SCOPED(links_release) struct links links = { 0 }, sorted = { 0 };

	if (json && links_from_json(&links, json, IGNORE_ERROR) == 0) {
		racks_sort_links(&sorted, &links);
		json_add(to, "network", bandwidth_json(&sorted));
		json_add(to, "topology", racks_json(&links));
	}
}

/* Adds the name of a plan as `dstrain plan` shows it. */
static void add_label(struct json *to, const struct json *plan)
{
	SCOPED_FREE char *label = plan_label(json_get_text_or(plan, "name", "unknown"));

	json_add_text(to, "name", label);
}

struct json *network_plan_json(const struct json *plan)
{
	struct json *json, *shown;
	const struct json *candidates = json_get(plan, "candidates");

	/* A strategy that takes only the links or the order does not follow the plan. */
	if (!json_get_text(plan, "name") || json_get(plan, "strategy"))
		return NULL;
	json = json_object_new();
	add_label(json, plan);
	json_add_text(json, "bottleneck", json_get_text(plan, "bottleneck"));
	shown = json_add_array(json, "candidates");
	for (size_t i = 0; i < json_size(candidates) && i < CANDIDATES_SHOWN; i++) {
		struct json *candidate = json_add_object(shown, NULL);

		add_label(candidate, json_at(candidates, i));
		json_add_real(candidate, "step_s",
			      json_get_real(json_at(candidates, i), "step_s", NAN));
	}
	return json;
}
