/* `dstrain plan` for a recipe with the section `parallel`: prints the place of each rank. */
#include "cmd/plan/plan_stages.h"

#include <math.h>
#include <stdio.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/layout_text.h"
#include "cmd/cli/output.h"
#include "cmd/planning/mesh_layout.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_mesh.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/links/links.h"
#include "lib/plan/plan.h"
#include "runtime/job/job_parallel.h"

static bool has_speeds(const struct links *links)
{
	for (size_t h = 0; h < links->hosts; h++)
		if (!isnan(links->machines[h].block_flops_per_s))
			return true;
	return false;
}

static void print_layout(const struct json *layout, const struct plan_env *env)
{
	struct table ranks = { 0 }, candidates = { 0 };
	SCOPED_BUF struct buf out = { 0 };

	printf("%d rank%s on %zu host%s, with the speed %s\n\n", env->world,
	       env->world == 1 ? "" : "s", env->links->hosts, env->links->hosts == 1 ? "" : "s",
	       has_speeds(env->links) ? "in the links file" : "of this machine");
	layout_table(layout, &ranks);
	output_table(&ranks);
	printf("\n");
	layout_candidates(layout, &candidates);
	output_table(&candidates);
	layout_describe(layout, &out);
	printf("\nchosen: %s\n", buf_text(&out));
}

static void print_layout_json(const struct json *layout, const struct plan_env *env)
{
	struct json *result = json_object_new(), *ranks = json_array_new();

	for (int rank = 0; rank < env->world; rank++)
		json_add_text(ranks, NULL, env->links->names[env->host_of[rank]]);
	json_add_count(result, "world", (uint64_t)env->world);
	json_add(result, "ranks", ranks);
	json_add(result, "layout", json_clone(layout));
	output_json(result);
	json_free(result);
}

/* Like a run, it cuts a given number of stages without timing this machine. */
static struct json *plan_and_time(struct mesh_request *request, size_t ranks_here,
				  struct error *err)
{
	struct job_load *load = request->load;
	struct json *layout;

	if (job_stages(&load->job) > 0 && !has_speeds(request->links)) {
		layout = mesh_layout_plan(request, err);
		if (!layout)
			return NULL;
		job_mesh_apply(load, layout);
		json_free(layout);
	}
	request->ranks_here = ranks_here;
	return mesh_layout_plan(request, err);
}

int plan_stages(struct job_load *load, const struct plan_env *env, size_t ranks_here, bool as_json)
{
	struct mesh_request request = { .load = load,
					.links = env->links,
					.host_of = env->host_of,
					.world = (size_t)env->world,
					.faults = &load->job.fault,
					.search_s = env->search_s };
	SCOPED_JSON struct json *layout = NULL;
	struct error err;

	if (job_load_fits(load, request.world, &err) == 0)
		layout = plan_and_time(&request, ranks_here, &err);
	if (!layout) {
		job_load_report(load);
		return output_failure(EXIT_USAGE, &err);
	}
	if (as_json)
		print_layout_json(layout, env);
	else
		print_layout(layout, env);
	return EXIT_DONE;
}
