/* The dependence of a job's compression schemes on its ranks and links. */
#include "runtime/job/job_network.h"

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/protocol/rank_plan.h"
#include "runtime/exchange/scheme.h"
#include "runtime/job/job.h"

int job_network_check(const struct job *job, size_t ranks, struct error *err)
{
	const struct part *part;

	for (size_t i = 0; (part = job_scheme_at(job, i)); i++) {
		const struct compressor *scheme = PART_AS(part, struct compressor);

		if (scheme && scheme->planning.check &&
		    scheme->planning.check(part->params, ranks, err) < 0)
			return error_prefix(err, i == 0 ? "compress" : "compress.rules");
	}
	return 0;
}

/* From three ranks on, `collective: auto` uses owners for all but small vectors. */
static bool uses_owners(const struct job *job, int world)
{
	int collective = job->exchange_params.collective;

	if (sync_sends_deltas(job_strategy(job)))
		return false;
	return collective == EXCHANGE_OWNERS || (collective == EXCHANGE_AUTO && world > 2);
}

struct compress_network job_network(const struct job *job, const struct rank_plan *plan, int world,
				    size_t count)
{
	bool known = plan && plan->world == world;

	return (struct compress_network){ .links = known ? &plan->links : NULL,
					  .host_of = known ? plan->host_of : NULL,
					  .world = world,
					  .count = count,
					  .owners = uses_owners(job, world) };
}

void job_network_describe(const struct job *job, const struct compress_network *network,
			  struct buf *out)
{
	const struct part *part;

	for (size_t i = 0; (part = job_scheme_at(job, i)); i++) {
		SCOPED(scheme_release) struct scheme scheme = scheme_open(part, 0);
		SCOPED_BUF struct buf note = { 0 };

		scheme_derive(&scheme, network, 0, &note);
		if (note.length > 0)
			buf_addf(out, "%s%s: %s", out->length ? "; " : "", part->entry->name,
				 buf_text(&note));
	}
}

void job_network_describe_sync(const struct part *strategy, const struct compress_network *network,
			       struct buf *out)
{
	const struct sync_planning *planning = &PART_AS(strategy, struct sync_strategy)->planning;
	struct group world = { .count = network->world };
	struct sync_env env = { .world = &world,
				.links = network->links,
				.host_of = network->host_of,
				.count = network->count };

	if (planning->describe)
		planning->describe(strategy->params, &env, out);
}
