/* The parts of a checkpoint file's arrays that one rank saves or restores. */
#include "lib/checkpoint/selection.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/checkpoint/safetensors.h"

/* In JSON, an item is a list of its name and these members. */
static const size_t members[] = {
	offsetof(struct selection_item, whole),
	offsetof(struct selection_item, ranges.first),
	offsetof(struct selection_item, ranges.length),
	offsetof(struct selection_item, ranges.stride),
	offsetof(struct selection_item, ranges.count),
	offsetof(struct selection_item, skip),
	offsetof(struct selection_item, count),
};

void selection_add(struct selection *selection, const char *name, const struct selection_item *item)
{
	selection->items = xgrow(selection->items, selection->count, sizeof(*selection->items));
	selection->items[selection->count] = *item;
	selection->items[selection->count++].name = xstrdup(name);
}

/* An item may have come from another process. */
static bool is_within_array(const struct selection_item *item)
{
	const struct placement_ranges *ranges = &item->ranges;
	size_t all;

	if (item->count == 0)
		return true;
	if (ranges->length == 0 || ranges->count == 0 || ranges->stride < ranges->length ||
	    ranges->length > item->whole || ranges->first > item->whole - ranges->length ||
	    ranges->count - 1 > (item->whole - ranges->length - ranges->first) / ranges->stride)
		return false;
	all = ranges->count * ranges->length;
	return item->skip <= all && item->count <= all - item->skip;
}

const struct safetensor *selection_find(const struct safetensors *file,
					const struct selection_item *item)
{
	const struct safetensor *array = safetensors_find(file, item->name);

	if (!array || array->count != item->whole || strcmp(safetensor_type(array), "F32") != 0)
		return NULL;
	return is_within_array(item) ? array : NULL;
}

struct placement_ranges selection_next(const struct selection_item *item, size_t done, size_t most)
{
	struct placement_ranges next = item->ranges;
	size_t run = (item->skip + done) / next.length, within = (item->skip + done) % next.length;

	most = numbers_min(most, item->count - done);
	next.first += run * next.stride + within;
	next.count = within || most < next.length ? 1 : most / next.length;
	next.length = numbers_min(next.length - within, most);
	return next;
}

struct json *selection_to_json(const struct selection *selection)
{
	struct json *json = json_array_new();

	for (size_t i = 0; i < selection->count; i++) {
		struct json *list = json_add_array(json, NULL);
		size_t value;

		json_add_text(list, NULL, selection->items[i].name);
		for (size_t k = 0; k < ARRAY_SIZE(members); k++) {
			memcpy(&value, (const char *)&selection->items[i] + members[k],
			       sizeof(value));
			json_add_count(list, NULL, value);
		}
	}
	return json;
}

void selection_from_json(struct selection *out, const struct json *json)
{
	for (size_t i = 0; i < json_size(json); i++) {
		const struct json *list = json_at(json, i);
		const char *name = json_text(json_at(list, 0));
		struct selection_item item = { 0 };

		for (size_t k = 0; k < ARRAY_SIZE(members); k++) {
			size_t value = json_count(json_at(list, k + 1), 0);

			memcpy((char *)&item + members[k], &value, sizeof(value));
		}
		selection_add(out, name ? name : "", &item);
	}
}

void selection_release(struct selection *selection)
{
	for (size_t i = 0; i < selection->count; i++)
		free(selection->items[i].name);
	free(selection->items);
	*selection = (struct selection){ 0 };
}
