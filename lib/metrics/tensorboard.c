/* Event files of TensorBoard: records of protocol buffers, a new file for each start of the run. */
#include "lib/base/scoped.h"
#include "lib/metrics/tensorboard.pb-c.h"

#include <dirent.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "lib/base/wire.h"
#include "lib/config/setting.h"
#include "lib/metrics/figure.h"
#include "lib/metrics/jsonl.h"
#include "lib/metrics/metrics.h"
#include "lib/system/clock.h"

#define PREFIX "events.out.tfevents."

typedef Tensorboard__Event Event;
typedef Tensorboard__Hyperparameters__Entry Hyperparameter;
typedef Tensorboard__Summary__Value Value;

/* CRC-32C (Castagnoli), reflected; masked, as records contain checksums themselves. */
static uint32_t masked_crc(const char *bytes, size_t length)
{
	uint32_t crc = UINT32_MAX;

	for (size_t i = 0; i < length; i++) {
		crc ^= (unsigned char)bytes[i];
		for (int bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
	}
	crc = ~crc;
	return (crc >> 15 | crc << 17) + 0xa282ead8;
}

/* A record is a length, its checksum, the message, and the checksum of that. */
static void write_event(const char *path, enum backlog_kind kind, const Event *event)
{
	size_t length = tensorboard__event__get_packed_size(event);
	SCOPED_BUF struct buf record = { 0 };

	wire_put_u64(&record, length);
	wire_put_u32(&record, masked_crc(record.data, record.length));
	tensorboard__event__pack(event, (uint8_t *)buf_reserve(&record, length));
	record.length += length;
	wire_put_u32(&record, masked_crc(record.data + record.length - length, length));
	backlog_append(path, kind, record.data, record.length);
}

static void write_summary(const char *path, enum backlog_kind kind, uint64_t step, Value **values,
			  size_t count)
{
	Tensorboard__Summary summary;
	Event event;

	tensorboard__summary__init(&summary);
	tensorboard__event__init(&event);
	summary.value = values;
	summary.n_value = count;
	event.wall_time = clock_wall();
	event.step = (int64_t)step;
	event.what_case = TENSORBOARD__EVENT__WHAT_SUMMARY;
	event.summary = &summary;
	write_event(path, kind, &event);
}

/* Writes the version, then the first step, from which readers discard the events of earlier
 * files. */
static void write_head(const char *path, uint64_t start_step)
{
	Tensorboard__SessionLog start;
	Event event;
	char version[] = "brain.Event:2";

	tensorboard__session_log__init(&start);
	tensorboard__event__init(&event);
	event.wall_time = clock_wall();
	event.what_case = TENSORBOARD__EVENT__WHAT_FILE_VERSION;
	event.file_version = version;
	write_event(path, BACKLOG_RECORD, &event);
	event.step = (int64_t)start_step + 1;
	event.what_case = TENSORBOARD__EVENT__WHAT_SESSION_LOG;
	event.session_log = &start;
	start.status = TENSORBOARD__SESSION_LOG__STATUS__START;
	write_event(path, BACKLOG_RECORD, &event);
}

/* Writes the recipe as text. It is indented, so that TensorBoard shows it as a Markdown code
 * block. */
static void write_recipe(const char *path, const struct metrics_env *env)
{
	Tensorboard__Metadata__PluginData plugin;
	Tensorboard__Metadata metadata;
	Tensorboard__Shape shape;
	Tensorboard__Tensor tensor;
	Value value, *values = &value;
	char tag[] = "recipe", name[] = "text";
	SCOPED_BUF struct buf plain = { 0 }, text = { 0 };
	ProtobufCBinaryData content;

	tensorboard__metadata__plugin_data__init(&plugin);
	tensorboard__metadata__init(&metadata);
	tensorboard__shape__init(&shape);
	tensorboard__tensor__init(&tensor);
	tensorboard__summary__value__init(&value);
	settings_print(env->recipe, &plain);
	for (const char *line = buf_text(&plain); *line; line += strcspn(line, "\n") + 1)
		buf_addf(&text, "    %.*s\n", (int)strcspn(line, "\n"), line);
	content.data = (uint8_t *)text.data;
	content.len = text.length;
	tensor.dtype = TENSORBOARD__TENSOR__TYPE__STRING;
	tensor.tensor_shape = &shape;
	tensor.string_val = &content;
	tensor.n_string_val = 1;
	plugin.plugin_name = name;
	metadata.plugin_data = &plugin;
	value.tag = tag;
	value.metadata = &metadata;
	value.value_case = TENSORBOARD__SUMMARY__VALUE__VALUE_TENSOR;
	value.tensor = &tensor;
	write_summary(path, BACKLOG_RECORD, env->start_step, &values, 1);
}

static void set_hyperparameter(Hyperparameter *to, const struct setting *setting)
{
	Tensorboard__Hyperparameters__Value *value = to->value;
	const char *text = setting->values[0];

	to->key = setting->key;
	if (units_real(&value->number_value, text, IGNORE_ERROR) == 0) {
		value->kind_case = TENSORBOARD__HYPERPARAMETERS__VALUE__KIND_NUMBER_VALUE;
	} else {
		value->kind_case = TENSORBOARD__HYPERPARAMETERS__VALUE__KIND_STRING_VALUE;
		value->string_value = setting->values[0];
	}
}

static void write_session(const char *path, Tensorboard__Hyperparameters__Session *session)
{
	Tensorboard__Metadata__PluginData plugin;
	Tensorboard__Hyperparameters all;
	Tensorboard__Metadata metadata;
	Value value, *values = &value;
	char tag[] = "_hparams_/session_start_info", name[] = "hparams";

	tensorboard__metadata__plugin_data__init(&plugin);
	tensorboard__hyperparameters__init(&all);
	tensorboard__metadata__init(&metadata);
	tensorboard__summary__value__init(&value);
	all.session_start_info = session;
	plugin.plugin_name = name;
	plugin.content.len = tensorboard__hyperparameters__get_packed_size(&all);
	plugin.content.data = xmalloc(plugin.content.len);
	tensorboard__hyperparameters__pack(&all, plugin.content.data);
	metadata.plugin_data = &plugin;
	value.tag = tag;
	value.metadata = &metadata;
	write_summary(path, BACKLOG_RECORD, 0, &values, 1);
	free(plugin.content.data);
}

/* Settings with one value are hyperparameters, by which TensorBoard compares runs. */
static void write_hyperparameters(const char *path, const struct settings *recipe)
{
	Tensorboard__Hyperparameters__Session session;
	SCOPED_FREE Tensorboard__Hyperparameters__Value *values =
		xcalloc(recipe->count, sizeof(*values));
	SCOPED_FREE Hyperparameter *all = xcalloc(recipe->count, sizeof(*all));

	tensorboard__hyperparameters__session__init(&session);
	session.hparams = xcalloc(recipe->count, sizeof(*session.hparams));
	session.start_time_secs = clock_wall();
	for (size_t i = 0; i < recipe->count; i++) {
		Hyperparameter *one = &all[session.n_hparams];

		if (recipe->entries[i].kind != SETTING_SCALAR)
			continue;
		tensorboard__hyperparameters__entry__init(one);
		one->value = &values[i];
		tensorboard__hyperparameters__value__init(one->value);
		set_hyperparameter(one, &recipe->entries[i]);
		session.hparams[session.n_hparams++] = one;
	}
	write_session(path, &session);
	free(session.hparams);
}

/*
 * Name of the next file: readers take them in the order of their names, which have the time. Files
 * of a run that starts from the beginning, in a directory where another one ended before its first
 * step, are removed.
 */
static char *next_path(const struct metrics_env *env)
{
	unsigned long long last = 0, now = (unsigned long long)clock_wall(), time;
	SCOPED_DIR DIR *dir = opendir(env->dir);
	struct dirent *entry;

	while (dir && (entry = readdir(dir))) {
		if (sscanf(entry->d_name, PREFIX "%llu", &time) != 1)
			continue;
		if (env->start_step == 0 && strcmp(strrchr(entry->d_name, '.'), ".dstrain") == 0)
			unlinkat(dirfd(dir), entry->d_name, 0);
		else if (time > last)
			last = time;
	}
	return xasprintf("%s/" PREFIX "%010llu.dstrain", env->dir, now > last ? now : last + 1);
}

static void *tensorboard_open(const struct metrics_env *env, struct error *err)
{
	SCOPED_FREE char *path = next_path(env);

	if (backlog_open(path, err) < 0)
		return NULL;
	write_head(path, env->start_step);
	if (env->recipe) {
		write_recipe(path, env);
		write_hyperparameters(path, env->recipe);
	}
	return TAKE(path);
}

/* Sets the figure `i` of the row; false if it is not shown. */
static bool set_scalar(Value *value, const struct json *row, size_t i)
{
	const char *key = json_key_at(row, i);
	const struct figure *figure = metric_name_find(json_get_text(row, "kind"), key);
	double number = json_number(json_at(row, i), NAN);

	if ((figure && !figure->tag) || json_text(json_at(row, i)) ||
	    (isnan(number) && !(figure && figure->diverges)))
		return false;
	tensorboard__summary__value__init(value);
	value->tag = (char *)(uintptr_t)(figure ? figure->tag : key); /* not written to */
	value->value_case = TENSORBOARD__SUMMARY__VALUE__VALUE_SIMPLE_VALUE;
	value->simple_value = (float)number;
	return true;
}

static void tensorboard_write(void *path, const struct json *row)
{
	size_t size = json_size(row), count = 0;
	SCOPED_FREE Value *values = xcalloc(size, sizeof(*values));
	SCOPED_FREE Value **shown = xcalloc(size, sizeof(*shown));

	for (size_t i = 0; i < size; i++)
		if (set_scalar(&values[count], row, i)) {
			shown[count] = &values[count];
			count++;
		}
	write_summary(path, jsonl_kind(row), json_get_count(row, "step", 0), shown, count);
}

const struct metrics_sink metrics_tensorboard = {
	.entry = { .name = "tensorboard",
		   .summary = "event files for `tensorboard --logdir runs`, including the recipe" },
	.open = tensorboard_open,
	.write = tensorboard_write,
	.close = jsonl_close,
};
