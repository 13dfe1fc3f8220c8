/* The census on a host that holds some of the columns. */
#include "runtime/methods/vertical/vertical_census.h"

#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/core/pooled.h"
#include "runtime/data/schema/schema.h"
#include "runtime/data/table/table_join.h"
#include "runtime/job/census.h"
#include "runtime/job/job.h"

int census_join(struct table_join *join, struct job *job, const struct json *matched,
		struct error *err)
{
	join->matched[DATA_TRAIN] = json_get_text(matched, "train");
	join->matched[DATA_TEST] = json_get_text(matched, "test");
	return csv_join(job->data.params, join, err);
}

int census_redact_join(const struct table_join *join, const struct json *files, const char *known,
		       struct error *err)
{
	/* With `absent`, the header is confirmed, and its names are disclosed anyway. */
	return join->discreet ? -1 : census_redact(files, known, join->absent != NULL, err);
}

/* A host's inputs have the same order in both schemas, and no other host has their columns. */
static uint32_t *place_inputs(const struct json *own, const struct json *joined)
{
	uint32_t *places = xcalloc(json_size(own), sizeof(*places));

	for (size_t i = 0, k = 0; i < json_size(joined) && k < json_size(own); i++)
		if (strcmp(json_get_text(json_at(joined, i), "column"),
			   json_get_text(json_at(own, k), "column")) == 0)
			places[k++] = (uint32_t)i;
	return places;
}

int census_pool_columns(struct pooled **out, const struct json *census, const char *host,
			const struct table_join *join, struct error *err)
{
	const struct json *hosts = json_get(census, "hosts"), *schema = json_get(census, "schema");
	const struct json *own = json_get(json_get(census, "schemas"), host);
	SCOPED_JSON struct json *labelled = json_object_new();
	struct dataset joined;
	size_t holder = 0;

	if (schema_describe(schema, &joined, err) < 0)
		return -1;
	while (holder + 1 < json_size(hosts) &&
	       !json_get_bool(json_at(hosts, holder), "has_label", false))
		holder++;
	json_add(json_add_object(labelled, "hosts"), "holder", json_clone(json_at(hosts, holder)));
	*out = census_pool(labelled, NULL, &joined, 1);
	(*out)->columns = (struct pooled_columns){
		.schema = schema,
		.inputs = place_inputs(json_get(own, "inputs"), json_get(schema, "inputs")),
		.order = { join->order[DATA_TRAIN], join->order[DATA_TEST] },
		.holder = holder
	};
	dataset_release(&joined);
	return 0;
}
