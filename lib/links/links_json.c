/*
 * links.json: the hosts' names, a matrix [from][to] of each number of the pairs, and the segments
 * with their two sides: "all", "others" (all but those of the other side), or a list of names.
 */
#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"

/* The matrices of links.json, one for each number of a pair. */
static const struct column {
	const char *key;
	size_t offset;
	bool may_be_zero;
} columns[] = {
	{ "bytes_per_s", offsetof(struct link_pair, bytes_per_s), false },
	{ "spread", offsetof(struct link_pair, spread), true },
	{ "rtt_s", offsetof(struct link_pair, rtt_s), true },
	{ "rtt_min_s", offsetof(struct link_pair, rtt_min_s), true },
};

/* The optional lists of links.json, one for each number of a host. */
static const struct column host_columns[] = {
	{ "block_flops_per_s", offsetof(struct link_host, block_flops_per_s), false },
	{ "head_flops_per_s", offsetof(struct link_host, head_flops_per_s), false },
	{ "memory_bytes", offsetof(struct link_host, memory_bytes), true },
	{ "gpu_memory_bytes", offsetof(struct link_host, gpu_memory_bytes), true },
	{ "rank_memory_bytes", offsetof(struct link_host, rank_memory_bytes), true },
	{ "gpu_integrated", offsetof(struct link_host, gpu_integrated), true },
};

/* This list has an array of its own. */
static const struct column compute_column = { "compute_s", .may_be_zero = true };

static double *host_number(const struct links *links, size_t host, const struct column *column)
{
	if (column == &compute_column)
		return &links->compute_s[host];
	return (void *)((char *)&links->machines[host] + column->offset);
}

static void print_host_column(const struct links *links, const struct column *column,
			      struct json *to)
{
	SCOPED_JSON struct json *list = json_array_new();
	size_t known = 0;

	for (size_t i = 0; i < links->hosts; i++) {
		json_add_real(list, NULL, *host_number(links, i, column));
		known += !isnan(*host_number(links, i, column));
	}
	if (known)
		json_add(to, column->key, TAKE(list));
}

static double *pair_number(struct link_pair *pair, size_t offset)
{
	return (void *)((char *)pair + offset);
}

static void print_matrix(const struct links *links, const struct column *column, struct json *to)
{
	size_t hosts = links->hosts, known = 0;
	struct json *rows;

	for (size_t i = 0; i < links_cells(links); i++)
		known += !isnan(*pair_number(&links->pairs[i], column->offset));
	if (known == 0)
		return;
	rows = json_add_array(to, column->key);
	for (size_t i = 0; i < hosts; i++) {
		struct json *row = json_add_array(rows, NULL);

		for (size_t j = 0; j < hosts; j++)
			json_add_real(row, NULL,
				      *pair_number(links_pair(links, i, j), column->offset));
	}
}

/* One side of a segment: "all", "others" (than those of the other side), or their names. */
static void print_side(const struct links *links, const char *key, const bool *side,
		       const bool *other, struct json *to)
{
	size_t members = 0, others = 0;
	struct json *names;

	for (size_t i = 0; i < links->hosts; i++) {
		members += side[i];
		others += side[i] != other[i];
	}
	if (members == links->hosts || (others == links->hosts && 2 * members > links->hosts)) {
		json_add_text(to, key, members == links->hosts ? "all" : "others");
		return;
	}
	names = json_add_array(to, key);
	for (size_t i = 0; i < links->hosts; i++)
		if (side[i])
			json_add_text(names, NULL, links->names[i]);
}

struct json *links_json(const struct links *links)
{
	struct json *json = json_object_new(), *segments;

	json_add_texts(json, "hosts", links->names, links->hosts);
	for (size_t i = 0; i < ARRAY_SIZE(columns); i++)
		print_matrix(links, &columns[i], json);
	segments = json_add_array(json, "segments");
	for (size_t i = 0; i < links->segment_count; i++) {
		const struct link_segment *segment = &links->segments[i];
		struct json *entry = json_add_object(segments, NULL);

		json_add_text(entry, "name", segment->name);
		json_add_real(entry, "bytes_per_s", segment->bytes_per_s);
		if (isfinite(segment->spread))
			json_add_real(entry, "spread", segment->spread);
		print_side(links, "from", segment->from, segment->to, entry);
		print_side(links, "to", segment->to, segment->from, entry);
	}
	if (links->compute_s) {
		struct json *compute = json_add_array(json, "compute_s");

		for (size_t i = 0; i < links->hosts; i++)
			json_add_real(compute, NULL, links->compute_s[i]);
	}
	for (size_t i = 0; i < ARRAY_SIZE(host_columns); i++)
		print_host_column(links, &host_columns[i], json);
	if (links->incomplete)
		json_add_text(json, "incomplete", "the structure of the network is uncertain");
	return json;
}

void links_print(const struct links *links, struct buf *out)
{
	SCOPED_JSON struct json *json = links_json(links);

	json_print(json, 1, out);
}

static int read_number(double *out, const struct json *json, bool may_be_zero, struct error *err)
{
	*out = NAN;
	if (!json)
		return error_set(err, "missing number");
	if (json_unset(json))
		return 0;
	*out = json_number(json, NAN);
	if (!isfinite(*out) || *out < 0 || (*out == 0 && !may_be_zero))
		return error_set(err, "expected a positive number or null");
	return 0;
}

static int read_matrix(struct links *links, const struct column *column, const struct json *rows,
		       struct error *err)
{
	size_t hosts = links->hosts;

	if (rows && json_size(rows) != hosts)
		return error_set(err, "'%s' needs a row for each of the %zu hosts", column->key,
				 hosts);
	for (size_t i = 0; rows && i < hosts; i++) {
		const struct json *row = json_at(rows, i);

		if (json_size(row) != hosts)
			return error_set(err,
					 "'%s', row %zu: needs a number for each of the %zu hosts",
					 column->key, i + 1, hosts);
		for (size_t j = 0; j < hosts; j++)
			if (read_number(pair_number(links_pair(links, i, j), column->offset),
					json_at(row, j), column->may_be_zero, err) < 0)
				return error_prefix(err, "'%s', row %zu, column %zu", column->key,
						    i + 1, j + 1);
	}
	return 0;
}

static int read_members(bool *side, const struct links *links, const struct json *names,
			struct error *err)
{
	for (size_t i = 0; i < json_size(names); i++) {
		const char *name = json_text(json_at(names, i));
		size_t host = name ? links_find(links, name) : links->hosts;

		if (host == links->hosts)
			return error_set(err, "host '%s' is not listed in 'hosts'",
					 name ? name : "");
		side[host] = true;
	}
	return 0;
}

/* Leaves "others" to the caller, because it needs the other side first. */
static int read_side(bool *side, const struct links *links, const struct json *json,
		     struct error *err)
{
	const char *word = json_text(json);

	if (word && strcmp(word, "all") == 0)
		memset(side, true, links->hosts * sizeof(*side));
	else if (!json || json_unset(json) || (word && strcmp(word, "others") != 0))
		return error_set(err, "expected \"all\", \"others\" or a list of hosts");
	else if (!word)
		return read_members(side, links, json, err);
	return 0;
}

static int read_segment(struct links *links, const struct json *json, struct error *err)
{
	bool from_others = json_has_text(json, "from", "others");
	bool to_others = json_has_text(json, "to", "others");
	const char *name = json_get_text(json, "name");
	struct link_segment *segment;

	if (!name)
		return error_set(err, "missing name");
	segment = links_add_segment(links, name, NAN);
	if (read_number(&segment->bytes_per_s, json_get(json, "bytes_per_s"), false, err) < 0)
		return error_prefix(err, "'%s': bytes_per_s", name);
	if (json_get(json, "spread") &&
	    read_number(&segment->spread, json_get(json, "spread"), true, err) < 0)
		return error_prefix(err, "'%s': spread", name);
	if (read_side(segment->from, links, json_get(json, "from"), err) < 0)
		return error_prefix(err, "'%s': from", name);
	if (read_side(segment->to, links, json_get(json, "to"), err) < 0)
		return error_prefix(err, "'%s': to", name);
	if (from_others && to_others)
		return error_set(err, "'%s': 'from' and 'to' cannot both be \"others\"", name);
	for (size_t i = 0; i < links->hosts; i++) {
		if (from_others)
			segment->from[i] = !segment->to[i];
		if (to_others)
			segment->to[i] = !segment->from[i];
	}
	return 0;
}

static int links_json_read_hosts(struct links *out, const struct json *json, struct error *err)
{
	size_t hosts = json_size(json);
	SCOPED_FREE const char **names = NULL;

	if (hosts == 0 || hosts > LINKS_HOSTS)
		return error_set(err, "'hosts' must be a list of 1 to %d names", LINKS_HOSTS);
	names = xcalloc(hosts, sizeof(*names));
	for (size_t i = 0; i < hosts; i++) {
		names[i] = json_text(json_at(json, i));
		if (!names[i] || !names[i][0])
			return error_set(err, "'hosts': item %zu is not a name", i + 1);
	}
	links_init(out, names, hosts);
	for (size_t i = 0; i < hosts; i++)
		if (links_find(out, out->names[i]) != i)
			return error_set(err, "'hosts': duplicate '%s'", out->names[i]);
	return 0;
}

static int read_host_column(struct links *out, const struct column *column, const struct json *json,
			    struct error *err)
{
	const struct json *list = json_get(json, column->key);

	if (list && json_size(list) != out->hosts)
		return error_set(err, "'%s' needs a number for each of the %zu hosts", column->key,
				 out->hosts);
	for (size_t i = 0; list && i < out->hosts; i++)
		if (read_number(host_number(out, i, column), json_at(list, i), column->may_be_zero,
				err) < 0)
			return error_prefix(err, "'%s', item %zu", column->key, i + 1);
	return 0;
}

static int links_json_read_all(struct links *out, const struct json *json, struct error *err)
{
	const struct json *segments = json_get(json, "segments");

	if (links_json_read_hosts(out, json_get(json, "hosts"), err) < 0)
		return -1;
	for (size_t i = 0; i < ARRAY_SIZE(columns); i++)
		if (read_matrix(out, &columns[i], json_get(json, columns[i].key), err) < 0)
			return -1;
	for (size_t i = 0; i < json_size(segments); i++)
		if (read_segment(out, json_at(segments, i), err) < 0)
			return error_prefix(err, "segment %zu", i + 1);
	for (size_t i = 0; i < ARRAY_SIZE(host_columns); i++)
		if (read_host_column(out, &host_columns[i], json, err) < 0)
			return -1;
	out->incomplete = json_get_text(json, "incomplete") != NULL;
	if (json_get(json, "compute_s"))
		out->compute_s = xcalloc(out->hosts, sizeof(*out->compute_s));
	return read_host_column(out, &compute_column, json, err);
}

int links_from_json(struct links *out, const struct json *json, struct error *err)
{
	struct links links = { 0 };

	if (links_json_read_all(&links, json, err) < 0) {
		links_release(&links);
		return -1;
	}
	*out = links;
	return 0;
}

int links_parse(struct links *out, const char *text, size_t length, struct error *err)
{
	SCOPED_JSON struct json *json = json_parse(text, length, err);

	return json ? links_from_json(out, json, err) : -1;
}
