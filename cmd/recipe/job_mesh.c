/* Checks the section `parallel` of a job, and applies a layout to it. */
#include "cmd/recipe/job_mesh.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/recipe/loaded_job.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/recipe.h"
#include "lib/system/log.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"

bool job_mesh_is_wanted(const struct job_load *load)
{
	return strcmp(recipe_value(&load->resolved, "parallel.stages", "1"), "1") != 0 ||
	       strcmp(recipe_value(&load->resolved, "parallel.tensor", "1"), "1") != 0;
}

static void drop_stored(struct settings *given, const char *key, size_t keeps_count)
{
	const struct setting *list = settings_find(given, key);

	if (!list || list->count == 0 || list->count == keeps_count ||
	    strcmp(list->value_location.file, "--set") == 0)
		return;
	log_info("the run's %s does not suit the new parallel.stages, and is planned again", key);
	settings_remove(given, key);
}

void job_mesh_drop_stale(struct settings *given)
{
	const struct setting *setting = settings_find(given, "parallel.stages");
	uint64_t stages;

	if (!setting || setting->count != 1 || strcmp(setting->value_location.file, "--set") != 0)
		return;
	if (units_count(&stages, setting->values[0], IGNORE_ERROR) < 0) {
		stages = 0;
		drop_stored(given, "parallel.order", 0);
	}
	drop_stored(given, "parallel.blocks", (size_t)stages);
}

/* Any part checks all cuts. */
bool job_mesh_check(struct job_load *load, const struct model_env *whole)
{
	const struct job *job = &load->job;
	const char *key = job->parallel.blocks.count ? "parallel.blocks" : job_dividing_key(job);
	const struct position first = { .count = { 1, job_stages(job), job->parallel.tensor } };
	struct model_env env = *whole;
	struct model *stage = NULL;
	struct error err;

	env.part = job_model_part(job, &first);
	if ((env.part.stages > 1 || env.part.members > 1) &&
	    job_model_new(&stage, job, &env, &err) < 0) {
		job_load_problem(load, key, "%s", err.text);
		return false;
	}
	model_free(stage);
	return true;
}

static struct opt_counts read_counts(const struct json *list)
{
	struct opt_counts counts = { .values = xcalloc(json_size(list), sizeof(size_t)),
				     .count = json_size(list) };

	for (size_t i = 0; i < counts.count; i++)
		counts.values[i] = json_count(json_at(list, i), 0);
	return counts;
}

void job_mesh_apply(struct job_load *load, const struct json *layout)
{
	struct parallel_params *parallel = &load->job.parallel;
	SCOPED(settings_release) struct settings given = settings_clone(&load->resolved);
	SCOPED(settings_release) struct settings resolved = { 0 };
	SCOPED(problems_release) struct problems none = { 0 }; /* the recipe is valid */

	opt_release(parallel_options, parallel);
	*parallel = (struct parallel_params){ 0 };
	opt_read(parallel_options, &given, "parallel", parallel, &resolved, &none);
	if (!layout)
		return;
	free(parallel->stages);
	free(parallel->blocks.values);
	free(parallel->order.values);
	parallel->stages = xasprintf("%llu", json_get_count(layout, "stages", 1));
	parallel->blocks =
		read_counts(job_stages(&load->job) > 1 ? json_get(layout, "blocks") : NULL);
	parallel->order =
		read_counts(job_divides_model(&load->job) ? json_get(layout, "order") : NULL);
}
