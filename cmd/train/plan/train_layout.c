/* Places the replicas and stages of a run on its hosts. */
#include "cmd/train/plan/train_layout.h"

#include <math.h>

#include "cmd/cli/layout_text.h"
#include "cmd/planning/mesh_layout.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_mesh.h"
#include "cmd/train/state/train.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "runtime/backend/calibrate.h"
#include "runtime/job/job_parallel.h"

enum { SEARCH_S = 2 };

/* A saved layout is reused only if these keys are unchanged. */
static const char *const deciding_keys[] = { "parallel.stages", "parallel.blocks",
					     "parallel.order",	"parallel.tensor",
					     "parallel.shard",	"parallel.wire",
					     "train.batch",	"train.micro_batch" };

/* Returns the deciding keys and the host of each rank, as text. The caller frees it. */
static char *describe_request(const struct train *train)
{
	SCOPED(opt_texts_release) struct opt_texts ranks = train_rank_hosts(train);
	struct buf text = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(deciding_keys); i++) {
		const struct setting *setting =
			settings_find(&train->load->resolved, deciding_keys[i]);

		buf_addf(&text, "%s=", deciding_keys[i]);
		for (size_t k = 0; setting && k < setting->count; k++)
			buf_addf(&text, "%s%s", k ? "," : "", setting->values[k]);
		buf_addf(&text, " ");
	}
	for (size_t rank = 0; rank < ranks.count; rank++)
		buf_addf(&text, "%s%s", rank ? "," : "hosts=", ranks.values[rank]);
	return buf_take(&text);
}

/* Lists the hosts of the ranks, with the links of `known` if it has them all, and the resources of
 * those that it has. Returns the host of each rank, which the caller frees. */
static int *list_hosts(struct links *out, const struct train *train, const struct hosts *hosts,
		       const struct links *known)
{
	struct network_env env = { &train->load->job, hosts, &train->subset.names };
	SCOPED(opt_texts_release) struct opt_texts ranks = network_rank_hosts(&env), used = { 0 };
	int *host_of = network_group(&used, &ranks);
	const char *const *names = (const char *const *)used.values;
	size_t count = used.count;

	if (links_select(out, known, names, count, IGNORE_ERROR) < 0)
		links_init(out, names, count);
	for (size_t h = 0; h < count; h++) {
		size_t same = links_find(known, names[h]);

		if (same < known->hosts)
			out->machines[h] = known->machines[same];
		if (!train->load->job.params.emulate && hosts->entries[h].local &&
		    isnan(out->machines[h].memory_bytes))
			calibrate_memory(&out->machines[h]);
	}
	return host_of;
}

/* The emulator fills its hosts in order, and an elastic run cannot choose among them. */
static bool may_spare_any(const struct train *train, const struct links *links, size_t world)
{
	return !train->load->job.params.emulate || (!train->elastic && links->hosts == world);
}

static struct json *plan_for(struct train *train, const struct hosts *hosts,
			     const struct links *known, bool decides, struct error *err)
{
	const struct job *job = &train->load->job;
	SCOPED(fault_release) struct fault_params faults = train_subset_faults(&train->subset);
	SCOPED(links_release) struct links links = { 0 };
	SCOPED_FREE int *host_of = list_hosts(&links, train, hosts, known);
	struct mesh_request request = { .load = train->load,
					.links = &links,
					.host_of = host_of,
					.world = hosts_slots(hosts),
					.faults = &faults,
					.elastic = train->elastic,
					.search_s = decides ? SEARCH_S : 0 };
	struct json *layout;
	size_t replica;

	job_mesh_apply(train->load, NULL);
	replica = (job_stages(job) ? job_stages(job) : 1) * job->parallel.tensor;
	request.uses_all = !may_spare_any(train, &links, request.world);
	if (request.uses_all && request.world > replica)
		request.world -= request.world % replica;
	/* Given stages are cut without timing this machine, so that runs are reproducible. */
	if (decides && job_stages(job) == 0 && links_have_any_rate(&links))
		request.ranks_here = job->params.emulate ? request.world : hosts->entries[0].slots;
	layout = mesh_layout_plan(&request, err);
	job_mesh_apply(train->load, train->layout);
	return layout;
}

int train_layout_allows(void *arg, size_t ranks, struct error *err)
{
	struct train *train = arg;
	int status;

	if (train->layout)
		job_mesh_apply(train->load, NULL);
	status = job_load_fits(train->load, ranks, err);
	if (train->layout)
		job_mesh_apply(train->load, train->layout);
	return status;
}

int train_layout_fits(struct train *train, const struct hosts *hosts, struct error *err)
{
	const struct train_plan *plan = &train->plan;
	SCOPED_JSON struct json *layout = NULL;

	if (!job_mesh_is_wanted(train->load))
		return 0;
	layout = plan_for(train, hosts, plan->known.hosts ? &plan->known : &plan->rank_plan.links,
			  false, err);
	return layout ? 0 : -1;
}

/* Takes ownership of `layout`. */
static void adopt_layout(struct train *train, struct json *layout)
{
	const struct json *ranks = json_get(layout, "ranks");
	SCOPED_FREE const char **hosts = xcalloc(json_size(ranks), sizeof(*hosts));

	json_free(train->layout);
	train->layout = layout;
	job_mesh_apply(train->load, layout);
	for (size_t i = 0; i < json_size(ranks); i++)
		hosts[i] = json_get_text(json_at(ranks, i), "host");
	if (json_size(ranks) < hosts_slots(&train->hosts))
		train_subset_narrow(&train->subset, hosts, json_size(ranks));
}

int train_layout_choose(struct train *train, struct error *err)
{
	struct json *layout;
	SCOPED_FREE char *request = NULL;

	if (!job_mesh_is_wanted(train->load))
		return 0;
	layout = plan_for(train, &train->hosts, &train->plan.rank_plan.links, true, err);
	if (!layout)
		return -1;
	request = describe_request(train);
	json_add_text(layout, "request", request);
	adopt_layout(train, layout);
	return 0;
}

/* Guards against an edited plan.json; the workers check the blocks and the order. */
static bool is_complete(const struct json *layout, size_t world)
{
	const struct json *ranks = json_get(layout, "ranks");
	size_t stages = json_get_count(layout, "stages", 0), count = json_size(ranks);

	for (size_t i = 0; i < count; i++)
		if (!json_get_text(json_at(ranks, i), "host"))
			return false;
	return count > 0 && count <= world && json_size(json_get(layout, "order")) == count &&
	       json_size(json_get(layout, "blocks")) == stages &&
	       json_get_count(layout, "slowest_exchange", 0) < stages &&
	       count == stages * json_get_count(layout, "replicas", 0) *
				json_get_count(layout, "tensor", 0);
}

bool train_layout_restore(struct train *train, const struct json *plan)
{
	const struct json *layout = json_get(plan, "layout");
	SCOPED_FREE char *request = describe_request(train);
	bool same = json_has_text(layout, "request", request) &&
		    is_complete(layout, hosts_slots(&train->hosts));

	if (same)
		adopt_layout(train, json_clone(layout));
	return same;
}

int train_layout_world(const struct train *train)
{
	return (int)json_get_count(train->layout, "replicas", hosts_slots(&train->hosts));
}

void train_layout_replicas(struct train *train)
{
	const struct json *layout = train->layout, *ranks = json_get(layout, "ranks");
	struct rank_plan *rank_plan = &train->plan.rank_plan;
	size_t replicas = json_get_count(layout, "replicas", 0);
	size_t first =
		json_get_count(layout, "slowest_exchange", 0) * json_get_count(layout, "tensor", 1);

	for (size_t i = 0; i < replicas; i++) {
		const struct json *rank = json_at(ranks, first + i * json_size(ranks) / replicas);

		rank_plan->host_of[i] =
			(int)links_find(&rank_plan->links, json_get_text(rank, "host"));
	}
}

void train_layout_recipe(const struct train *train, struct settings *recipe)
{
	const struct parallel_params *parallel = &train->load->job.parallel;

	if (!train->layout)
		return;
	setting_replace(settings_find(recipe, "parallel.stages"), parallel->stages);
	recipe_replace_counts(recipe, "parallel.blocks", &parallel->blocks);
	recipe_replace_counts(recipe, "parallel.order", &parallel->order);
}

char *train_layout_describe(const struct train *train)
{
	struct buf text = { 0 };

	if (!train->layout)
		return NULL;
	layout_describe(train->layout, &text);
	if (train->plan.restored)
		buf_addf(&text, " (saved plan)");
	return buf_take(&text);
}
