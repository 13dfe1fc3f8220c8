/* Layers of a model, as listed in a recipe. */
#include "runtime/model/list.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "runtime/model/layer.h"
#include "runtime/model/model.h"

enum { NAME_BYTES = 40 }; /* leaves room for ".running_mean" in a tensor's name */

struct reading {
	struct settings *given, *resolved;
	struct problems *problems;
	struct settings names; /* names of all layers so far, as keys */
};

/* A single value with a preset is not a list but an option, the number of layers. */
static bool has_layers(const struct settings *given, const char *prefix)
{
	SCOPED_FREE char *key = xasprintf("%s.layers", prefix);
	SCOPED_FREE char *preset_key = xasprintf("%s.preset", prefix);
	const struct setting *own = settings_find(given, key);
	bool counted = own && own->kind == SETTING_SCALAR && settings_has(given, preset_key);

	return settings_has(given, key) && !counted;
}

bool layer_list_given(const struct settings *given, const char *prefix)
{
	SCOPED_FREE char *key = xasprintf("%s.members", prefix);

	return settings_has(given, key) || has_layers(given, prefix);
}

/* [relu, flatten] -> KEY.0, KEY.1. An empty list stays one. */
static void split_words(struct settings *given, const char *key)
{
	struct setting *found = settings_find(given, key), words;

	if (!found || found->kind != SETTING_LIST || found->count == 0)
		return;
	words = *found;
	found->kind = SETTING_SECTION;
	found->values = NULL;
	found->count = 0;
	for (size_t i = 0; i < words.count; i++) {
		SCOPED_FREE char *item = xasprintf("%s.%zu", key, i);
		struct setting *word =
			settings_add(given, item, SETTING_SCALAR, words.value_location);

		setting_add_value(word, words.values[i], strlen(words.values[i]));
		free(words.values[i]);
	}
	free(words.values);
}

static void expand(struct settings *given, const char *key);

static bool expand_item(struct settings *given, const char *key, size_t i)
{
	SCOPED_FREE char *item = xasprintf("%s.%zu", key, i);
	SCOPED_FREE char *layers_key = xasprintf("%s.residual.layers", item);
	SCOPED_FREE char *shortcut_key = xasprintf("%s.residual.shortcut", item);

	if (!settings_has(given, item))
		return false;
	registry_expand(given, item, "layer");
	expand(given, layers_key);
	expand(given, shortcut_key);
	return true;
}

static void expand(struct settings *given, const char *key)
{
	size_t i = 0;

	split_words(given, key);
	while (expand_item(given, key, i))
		i++;
}

void layer_list_expand(struct settings *given, const char *prefix)
{
	SCOPED_FREE char *key = xasprintf("%s.layers", prefix);

	expand(given, key);
}

/* Marks all keys below an invalid one as read, to avoid further errors. */
static void ignore(struct settings *given, const char *key)
{
	for (size_t i = 0; i < given->count; i++)
		if (dotted_starts_with(given->entries[i].key, key))
			given->entries[i].used = true;
}

/* Place of an item's key, or of the bare word. */
static struct location list_place_of(const struct settings *given, const char *key)
{
	const struct setting *found = settings_first(given, key);

	return found ? found->place : (struct location){ .file = "recipe" };
}

static bool list_is_name(const char *name)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
				      "0123456789_-.";

	return name[0] && name[0] != '.' && name[strlen(name) - 1] != '.' && !strstr(name, "..") &&
	       strspn(name, letters) == strlen(name);
}

/* Reads KEY.name, with the default `fallback`; `above` is the name of the enclosing block. */
static char *read_name(struct reading *r, const char *key, const char *above, const char *fallback)
{
	const struct opt row[] = { { "name", OPT_TEXT, 0, fallback, "layer name" }, { 0 } };
	SCOPED_FREE char *full_key = xasprintf("%s.name", key);
	SCOPED_FREE char *own = NULL;
	char *name;
	size_t before = r->problems->count;
	struct location place;

	opt_read(row, r->given, key, &own, r->resolved, r->problems);
	place = settings_find(r->resolved, full_key)->value_location;
	name = xasprintf("%s%s%s", above, above[0] ? "." : "", own ? own : "");
	if (r->problems->count == before && !list_is_name(own ? own : ""))
		problems_add(r->problems, place,
			     "%s: invalid name '%s'; use letters, digits, '_' and '-', with '.' as "
			     "a separator",
			     full_key, own ? own : "");
	else if (strlen(name) > NAME_BYTES)
		problems_add(r->problems, place, "%s: '%s' is longer than %d bytes", full_key, name,
			     NAME_BYTES);
	if (settings_find(&r->names, name))
		problems_add(r->problems, place, "%s: duplicate layer name '%s'", full_key, name);
	settings_add(&r->names, name, SETTING_SECTION, place);
	return name;
}

static void read_layers(struct reading *r, const char *key, const char *above, const char *word,
			struct layer_list *list);

static struct layer_list *read_branch(struct reading *r, const char *block_key, const char *above,
				      const char *word)
{
	struct layer_list *list = xcalloc(1, sizeof(*list));
	SCOPED_FREE char *key = xasprintf("%s.%s", block_key, word);

	list->place = list_place_of(r->given, settings_has(r->given, key) ? key : block_key);
	read_layers(r, key, above, word, list);
	return list;
}

static void read_block(struct reading *r, const char *key, struct layer_item *item)
{
	item->body = read_branch(r, key, item->name, "layers");
	item->shortcut = read_branch(r, key, item->name, "shortcut");
	if (item->body->count == 0) {
		problems_add(r->problems, item->place, "%s.layers: the list is empty", key);
		ignore(r->given, key);
	}
}

static void read_layer(struct reading *r, const char *key, struct layer_item *item)
{
	SCOPED_FREE char *full = xasprintf("%s.layer", key);

	if (!settings_has(r->given, full)) {
		problems_add(r->problems, item->place,
			     "%s: expected a layer type, or a mapping with the key 'layer' or "
			     "'residual'",
			     key);
		ignore(r->given, key);
		return;
	}
	registry_read(&layers, r->given, key, "layer", NULL, &item->part, r->resolved, r->problems);
	if (item->part.entry && PART_AS(&item->part, struct layer)->joins)
		problems_add(r->problems, settings_find(r->given, full)->value_location,
			     "%s: '%s' takes two inputs; use residual: {layers: [...]} instead",
			     full, item->part.entry->name);
}

/* False after the last item. */
static bool read_item(struct reading *r, const char *list_key, size_t i, const char *above,
		      const char *word, struct layer_list *list)
{
	SCOPED_FREE char *key = xasprintf("%s.%zu", list_key, i);
	SCOPED_FREE char *block_key = xasprintf("%s.residual", key);
	SCOPED_FREE char *number = xasprintf("%s%s%zu", word, word[0] ? "." : "", i);
	struct layer_item *item;

	if (!settings_has(r->given, key))
		return false;
	list->items = xgrow(list->items, list->count, sizeof(*item));
	item = &list->items[list->count++];
	*item = (struct layer_item){ .place = list_place_of(r->given, key) };
	item->name = read_name(r, key, above, number);
	if (settings_has(r->given, block_key))
		read_block(r, block_key, item);
	else
		read_layer(r, key, item);
	return true;
}

/* `word` precedes an item's number in its default name. */
static void read_layers(struct reading *r, const char *key, const char *above, const char *word,
			struct layer_list *list)
{
	struct setting *whole = settings_find(r->given, key);
	size_t i = 0;

	if (whole) {
		whole->used = true;
		if (whole->kind == SETTING_LIST)
			settings_copy(r->resolved, key, whole);
	}
	while (read_item(r, key, i, above, word, list))
		i++;
}

static void read_loss(struct reading *r, const char *prefix, struct layer_list *list)
{
	static const struct opt row[] = { { "loss", OPT_PART, 0, "auto", "loss" }, { 0 } };
	SCOPED_FREE char *key = xasprintf("%s.loss", prefix);
	const struct setting *given = settings_find(r->given, key);

	if (!given || (given->kind == SETTING_SCALAR && strcmp(given->values[0], "auto") == 0)) {
		opt_read(row, r->given, prefix, NULL, r->resolved, r->problems);
	} else {
		list->loss_place = given->value_location;
		registry_read(&losses, r->given, prefix, "loss", NULL, &list->loss, r->resolved,
			      r->problems);
	}
}

static void read_network(struct layer_list *list, struct settings *given, const char *prefix,
			 struct settings *resolved, struct problems *problems)
{
	struct reading r = { .given = given, .resolved = resolved, .problems = problems };
	SCOPED_FREE char *key = xasprintf("%s.layers", prefix);
	SCOPED_FREE char *preset_key = xasprintf("%s.preset", prefix);
	const struct setting *preset;

	layer_list_expand(given, prefix);
	list->place = list_place_of(given, key);
	read_layers(&r, key, "", "", list);
	if (list->count == 0)
		problems_add(problems, list->place, "%s: the list is empty", key);
	read_loss(&r, prefix, list);
	preset = settings_find(given, preset_key);
	if (preset) {
		problems_add(problems, preset->place,
			     "set either model.preset or model.layers, not both");
		ignore(given, prefix);
	}
	settings_release(&r.names);
}

/* Returns false after the last member. */
static bool read_member(struct reading *r, const char *list_key, struct layer_list *list)
{
	SCOPED_FREE char *key = xasprintf("%s.%zu", list_key, list->count);
	struct layer_item *item;

	if (!settings_has(r->given, key))
		return false;
	list->items = xgrow(list->items, list->count, sizeof(*item));
	item = &list->items[list->count++];
	*item = (struct layer_item){ .place = list_place_of(r->given, key) };
	if (has_layers(r->given, key)) {
		item->body = xcalloc(1, sizeof(*item->body));
		read_network(item->body, r->given, key, r->resolved, r->problems);
	} else {
		registry_read(&models, r->given, key, "preset", NULL, &item->part, r->resolved,
			      r->problems);
	}
	return true;
}

void layer_list_read(struct layer_list *list, struct settings *given, const char *prefix,
		     struct settings *resolved, struct problems *problems)
{
	struct reading r = { .given = given, .resolved = resolved, .problems = problems };
	SCOPED_FREE char *key = xasprintf("%s.members", prefix);

	list->ensemble = settings_has(given, key);
	if (list->ensemble) {
		list->place = list_place_of(given, key);
		split_words(given, key);
		while (read_member(&r, key, list))
			continue;
		if (list->count == 0)
			problems_add(problems, list->place, "%s: expected a list of models", key);
		if (settings_find(given, key))
			settings_find(given, key)->used = true;
	} else {
		read_network(list, given, prefix, resolved, problems);
	}
}

static int build_items(const struct layer_list *list, struct model_builder *builder,
		       struct error *err);

static int build_block(const struct layer_item *item, struct model_builder *builder,
		       struct error *err)
{
	int begin = model_mark(builder), end;

	if (build_items(item->body, builder, err) < 0)
		return -1;
	end = model_mark(builder);
	model_go(builder, begin);
	if (build_items(item->shortcut, builder, err) < 0)
		return -1;
	if (model_join(builder, end, item->name, "add", NULL, err) < 0)
		return location_prefix(err, item->place);
	return 0;
}

static int build_items(const struct layer_list *list, struct model_builder *builder,
		       struct error *err)
{
	for (size_t i = 0; i < list->count; i++) {
		const struct layer_item *item = &list->items[i];

		if (item->body) {
			if (build_block(item, builder, err) < 0)
				return -1;
		} else if (model_add(builder, item->name, item->part.entry->name, item->part.params,
				     err) < 0) {
			return location_prefix(err, item->place);
		}
	}
	return 0;
}

static int build_members(const struct layer_list *list, struct model_builder *builder,
			 struct error *err)
{
	for (size_t i = 0; i < list->count; i++) {
		const struct layer_item *item = &list->items[i];

		model_begin_member(builder, i);
		if (item->body && layer_list_build(item->body, builder, err) < 0)
			return -1;
		if ((!item->body && model_add_preset(builder, &item->part, err) < 0) ||
		    model_end_member(builder, err) < 0)
			return location_prefix(err, item->place);
	}
	return 0;
}

int layer_list_build(const struct layer_list *list, struct model_builder *builder,
		     struct error *err)
{
	const struct layer_item *last = &list->items[list->count - 1];
	const struct entry *chosen = list->loss.entry;
	int status;

	if (list->ensemble)
		return build_members(list, builder, err);
	if (build_items(list, builder, err) < 0)
		return -1;
	status = chosen ? model_set_loss(builder, chosen->name, err)
			: model_set_usual_loss(builder, err);
	if (status < 0) {
		error_prefix(err, "layer '%s'", last->name);
		return location_prefix(err, chosen ? list->loss_place : last->place);
	}
	return 0;
}

static void branch_free(struct layer_list *list)
{
	if (list)
		layer_list_release(list);
	free(list);
}

void layer_list_release(struct layer_list *list)
{
	for (size_t i = 0; i < list->count; i++) {
		struct layer_item *item = &list->items[i];

		free(item->name);
		part_release(&item->part);
		branch_free(item->body);
		branch_free(item->shortcut);
	}
	free(list->items);
	part_release(&list->loss);
	*list = (struct layer_list){ 0 };
}
