/* The communication plan, link measurements and rank placement, sent to workers as JSON in struct
 * control_plan. */
#include "lib/protocol/rank_plan.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"

int *rank_plan_spread(const size_t *slots, size_t hosts, int *world)
{
	int *host_of = NULL;

	*world = 0;
	for (size_t host = 0; host < hosts; host++)
		for (size_t slot = 0; slot < slots[host]; slot++)
			ARRAY_APPEND(host_of, *world, (int)host);
	return host_of;
}

int *rank_plan_host_of(const struct hosts *hosts)
{
	SCOPED_FREE size_t *slots = xcalloc(hosts->count, sizeof(*slots));
	int world;

	for (size_t i = 0; i < hosts->count; i++)
		slots[i] = hosts->entries[i].slots;
	return rank_plan_spread(slots, hosts->count, &world);
}

void rank_plan_print(const struct rank_plan *rank_plan, struct buf *out)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct json *host_of = json_array_new();

	for (int i = 0; i < rank_plan->world; i++)
		json_add_count(host_of, NULL, (uint64_t)rank_plan->host_of[i]);
	if (rank_plan->plan.schedule.phases)
		json_add(json, "plan", plan_json(&rank_plan->plan));
	else
		json_add(json, "decisions", choices_json(&rank_plan->choices));
	json_add_bool(json, "replays", rank_plan->replays);
	json_add_real(json, "trained_s", rank_plan->trained_s);
	json_add_count(json, "fewest", (uint64_t)rank_plan->fewest);
	json_add(json, "links", links_json(&rank_plan->links));
	json_add(json, "host_of", host_of);
	json_print(json, 0, out);
}

static int read_links(struct links *out, const struct json *json, struct error *err)
{
	return json ? links_from_json(out, json, err) : error_set(err, "missing link measurements");
}

static int read_host_of(struct rank_plan *out, const struct json *json, int world,
			struct error *err)
{
	if (!json || json_size(json) != (size_t)world)
		return error_set(err, "missing host assignments for the %d ranks", world);
	out->host_of = xcalloc((size_t)world, sizeof(*out->host_of));
	for (int i = 0; i < world; i++) {
		uint64_t host = json_count(json_at(json, (size_t)i), UINT64_MAX);

		if (host >= out->links.hosts)
			return error_set(err, "invalid host for rank %d", i);
		out->host_of[i] = (int)host;
	}
	out->world = world;
	return 0;
}

static int read_plan(struct rank_plan *out, const struct json *json, int world, struct error *err)
{
	if (!json)
		return error_set(err, "the communication plan is missing");
	if (plan_from_json(&out->plan, json, err) < 0)
		return -1;
	if (out->plan.schedule.world != world)
		return error_set(err, "the communication plan is for %d ranks, but the run has %d",
				 out->plan.schedule.world, world);
	return 0;
}

int rank_plan_parse(struct rank_plan *out, const char *text, int world, struct error *err)
{
	SCOPED_JSON struct json *json = json_parse(text, strlen(text), err);
	int status = json ? 0 : -1;

	*out = (struct rank_plan){ .replays = json_get_bool(json, "replays", false),
				   .trained_s = json_get_real(json, "trained_s", 0),
				   .fewest = (int)json_get_count(json, "fewest", 0) };
	if (status == 0 && json_get(json, "decisions"))
		status = choices_from_json(&out->choices, json_get(json, "decisions"), err);
	else if (status == 0)
		status = read_plan(out, json_get(json, "plan"), world, err);
	if (status == 0 && read_links(&out->links, json_get(json, "links"), err) == 0 &&
	    read_host_of(out, json_get(json, "host_of"), world, err) == 0)
		return 0;
	rank_plan_release(out);
	return error_prefix(err, "invalid communication plan");
}

void rank_plan_release(struct rank_plan *rank_plan)
{
	plan_release(&rank_plan->plan);
	choices_release(&rank_plan->choices);
	links_release(&rank_plan->links);
	free(rank_plan->host_of);
	*rank_plan = (struct rank_plan){ 0 };
}
