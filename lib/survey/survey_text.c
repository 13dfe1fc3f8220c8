/* JSON messages between the orchestrator and the rank that leads a survey. */
#include "lib/survey/survey_text.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

static const struct field params_fields[] = {
	JSON_FIELD(survey_params, seconds, "seconds"),
	JSON_FIELD(survey_params, adaptive, "adaptive"),
	JSON_FIELD(survey_params, bytes, "bytes"),
	JSON_FIELD(survey_params, precision, "precision", .fallback = 0.05),
	JSON_FIELD(survey_params, concurrent, "concurrent"),
	JSON_FIELD(survey_params, pairs_only, "pairs_only"),
	JSON_FIELD(survey_params, compute_only, "compute_only"),
	{ 0 },
};

static const struct field report_fields[] = {
	JSON_FIELD(survey_report, why, "why"),
	JSON_FIELD(survey_report, done_s, "done_s"),
	JSON_FIELD(survey_report, left_s, "left_s"),
	JSON_FIELD(survey_report, steps, "steps"),
	JSON_FIELD(survey_report, flows, "flows"),
	JSON_FIELD(survey_report, bytes, "bytes"),
	JSON_FIELD(survey_report, outline, "outline", .optional = true),
	JSON_FIELD(survey_report, searched, "searched"),
	{ 0 },
};

void survey_params_print(const struct survey_params *params, const size_t *slots, size_t hosts,
			 struct buf *out)
{
	struct json *json = json_object_new(), *groups = json_array_new();

	fields_add_json(json, params_fields, params);
	for (size_t i = 0; i < hosts && params->groups; i++)
		json_add_text(groups, NULL, params->groups[i]);
	json_add(json, "groups", groups);
	if (slots)
		json_add_counts(json, "slots", slots, hosts);
	json_print(json, 0, out);
	json_free(json);
}

int survey_params_parse(struct survey_params *params, char **groups, size_t hosts, const char *text,
			struct error *err)
{
	SCOPED_JSON struct json *json = json_parse(text, strlen(text), err);
	const struct json *named;

	if (!json)
		return error_prefix(err, "probe parameters");
	*params = (struct survey_params){ 0 };
	fields_get_json(params, params_fields, json);
	named = json_get(json, "groups");
	for (size_t i = 0; i < hosts && named && i < json_size(named); i++) {
		const char *group = json_text(json_at(named, i));

		groups[i] = group ? xstrdup(group) : NULL;
		params->groups = (const char *const *)groups;
	}
	return 0;
}

size_t *survey_slots_parse(const char *text, size_t hosts)
{
	struct error ignored; /* survey_params_parse reports it */
	SCOPED_JSON struct json *json = json_parse(text, strlen(text), &ignored);
	const struct json *list = json_get(json, "slots");
	size_t *slots = NULL;

	if (list && json_size(list) == hosts) {
		slots = xcalloc(hosts, sizeof(*slots));
		for (size_t i = 0; i < hosts; i++)
			slots[i] = json_count(json_at(list, i), 1);
	}
	return slots;
}

struct json *survey_streams_json(const int *streams, size_t hosts)
{
	struct json *rows = json_array_new();

	for (size_t from = 0; from < hosts; from++) {
		struct json *row = json_add_array(rows, NULL);

		for (size_t to = 0; to < hosts; to++)
			json_add_count(row, NULL, (uint64_t)streams[from * hosts + to]);
	}
	return rows;
}

static int *parse_streams(const struct json *rows, size_t hosts)
{
	int *streams = xcalloc(hosts * hosts, sizeof(*streams));

	for (size_t i = 0; i < hosts * hosts; i++)
		streams[i] = (int)json_count(json_at(json_at(rows, i / hosts), i % hosts), 0);
	return streams;
}

void survey_report_print(const struct survey_report *report, const struct links *links,
			 const int *streams, struct buf *out)
{
	SCOPED_JSON struct json *json = json_object_new();

	fields_add_json(json, report_fields, report);
	if (links) {
		json_add(json, "links", links_json(links));
		json_add(json, "streams", survey_streams_json(streams, links->hosts));
	}
	json_print(json, 0, out);
}

int survey_report_parse(struct survey_report *out, const char *text, struct error *err)
{
	SCOPED_JSON struct json *json = json_parse(text, strlen(text), err);
	const struct json *links = json_get(json, "links");

	if (!json)
		return error_prefix(err, "probe results");
	*out = (struct survey_report){ 0 };
	if (links && links_from_json(&out->links, links, err) < 0)
		return -1;
	out->has_links = links;
	if (links)
		out->streams = parse_streams(json_get(json, "streams"), out->links.hosts);
	fields_get_json(out, report_fields, json);
	return 0;
}

void survey_report_release(struct survey_report *report)
{
	fields_release(report, report_fields);
	free(report->streams);
	if (report->has_links)
		links_release(&report->links);
	*report = (struct survey_report){ 0 };
}
