/* Reads a recipe into a job, and validates it. */
#include "runtime/job/job_read.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/checkpoint/best.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/metrics/metrics.h"
#include "lib/protocol/output_files.h"
#include "lib/schedule/policy.h"
#include "lib/system/sock.h"
#include "runtime/job/census.h"
#include "runtime/job/class_weights.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/feedback.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_base.h"
#include "runtime/sync/registry.h"
#include "runtime/transport/transport.h"

enum { NAME_BYTES = 200 }; /* file systems allow 255, and "-2" may be appended */

static void settle_outputs(const struct opt_texts *outputs, const struct settings *resolved,
			   struct problems *problems)
{
	struct error err;

	for (size_t i = 0; i < outputs->count; i++)
		if (output_pattern_settle(outputs->values[i], &err) < 0)
			problems_add(problems, settings_find(resolved, "outputs")->value_location,
				     "outputs: %s", err.text);
}

/* "batch: {global: 512, share: measured}" sets train.batch and train.share. */
static void expand_batch(struct settings *given)
{
	static const char *const keys[][2] = {
		{ "train.batch", "train" }, /* the key itself is only a section */
		{ "train.batch.global", "train.batch" },
		{ "train.batch.share", "train.share" },
	};

	if (!settings_find(given, keys[1][0]) && !settings_find(given, keys[2][0]))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		struct setting *found = settings_find(given, keys[i][0]);

		if (found)
			setting_rename(given, found, keys[i][1]);
	}
}

void job_expand(struct settings *given)
{
	expand_batch(given);
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if (s->registry)
			registry_expand(given, s->prefix, s->key);
	layer_list_expand(given, "model");
	method_expand(given);
}

/* Version of the defaults. Versions other than 1 and 2 are reported by the option's own check. */
static unsigned defaults_version(const struct settings *given)
{
	return recipe_is(given, "version", "1") ? 1 : 0;
}

/* True if a recipe of `owner` reads other sections with this prefix. */
static bool is_common(const char *prefix, enum job_owner owner)
{
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if ((s->owner & owner) && strcmp(s->prefix, prefix) == 0)
			return true;
	return false;
}

static bool belongs(const struct job_section *section, const char *key, enum job_owner owner)
{
	size_t length = strlen(section->prefix);
	const char *rest = length ? key + length + 1 : key;

	if (strncmp(key, section->prefix, length) != 0)
		return false;
	if (!is_common(section->prefix, owner))
		return key[length] == '\0' || key[length] == '.';
	if (length && key[length] != '.')
		return false;
	return recipe_option(section->options, rest) ||
	       (section->registry && strcmp(rest, section->key) == 0);
}

/* True if a section that `owner` reads has this key. */
static bool is_read(const char *key, enum job_owner owner)
{
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if ((s->owner & owner) && belongs(s, key, owner))
			return true;
	return false;
}

/* A script has its own data, optimizer and device, a launched command has everything: settings of
 * these would change nothing. */
static void refuse(const struct job_section *section, const struct job *job, struct settings *given,
		   struct problems *problems)
{
	enum job_owner owner = job_kind_owner(job->kind);

	for (size_t i = 0; i < given->count; i++) {
		struct setting *entry = &given->entries[i];

		if (entry->used || is_read(entry->key, owner) ||
		    !belongs(section, entry->key, owner))
			continue;
		entry->used = true;
		if (strcmp(entry->key, "data.where") == 0)
			problems_add(problems, entry->place,
				     "data.where: applies only to built-in models; a script reads "
				     "its own data, so give it a path that exists on each host");
		else if (entry->kind != SETTING_SECTION)
			problems_add(problems, entry->place, "%s: %s", entry->key,
				     job_kind(job)->refusal(entry->key));
	}
}

/* If a section's required key is missing, reports a key with its value, as in `model.name: mlp`. */
static void suggest_selector(const struct job_section *s, const struct settings *given,
			     struct problems *problems)
{
	SCOPED_FREE char *prefix = xasprintf("%s.", s->prefix),
			 *key = xasprintf("%s%s", prefix, s->key);

	for (size_t i = 0; i < given->count && !settings_find(given, key); i++) {
		const struct setting *other = &given->entries[i];

		if (strncmp(other->key, prefix, strlen(prefix)) == 0 &&
		    other->kind == SETTING_SCALAR && registry_find(s->registry, other->values[0]))
			problems_add(problems, other->place, "unknown key '%s'; did you mean '%s'?",
				     other->key, key);
	}
}

/* Returns the setting or command that selects `name`, or NULL. Caller frees. */
static char *find_usage(const char *name)
{
	const struct entry *entry = registry_find(&schedule_policies, name);

	if (entry)
		return xasprintf("dstrain simulate --policy %s", entry->name);
	for (const struct job_section *s = job_sections; s->prefix; s++)
		if (s->registry && (entry = registry_find(s->registry, name)))
			return xasprintf("%s: {%s: %s}", s->prefix, s->key, entry->name);
	return NULL;
}

/* Like registry_read, but recognises a name of another section, as in `sync: dq_sgd`. */
static void read_part(const struct job_section *s, struct part *part, struct settings *given,
		      struct settings *resolved, struct problems *problems)
{
	SCOPED(problems_release) struct problems found = { 0 };
	SCOPED_FREE char *key = xasprintf("%s.%s", s->prefix, s->key), *usage = NULL;
	const char *name;

	registry_read(s->registry, given, s->prefix, s->key, s->fallback, part, resolved, &found);
	name = recipe_value(resolved, key, "");
	if (!registry_find(s->registry, name) && !suggest_same(name, "auto") &&
	    !suggest_same(name, "none"))
		usage = find_usage(name);
	if (usage)
		problems_add(problems, settings_find(resolved, key)->value_location,
			     "unknown %s '%s'; did you mean `%s`?", s->registry->noun, name, usage);
	else
		problems_move(problems, &found, key, IGNORE_ERROR);
}

/* Other tools have a number of workers, whereas here the hosts determine it. */
static void suggest_hosts(struct settings *given, struct problems *problems)
{
	static const char *const keys[] = { "workers",	  "num_workers", "ranks",
					    "world_size", "nodes",	 "train.workers" };

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const struct setting *setting = settings_find(given, keys[i]);

		if (!setting)
			continue;
		problems_add(
			problems, setting->place,
			"unknown key '%s'; use `hosts: local:4` for four workers on this machine, "
			"or `hosts: [node1, node2]`",
			keys[i]);
		settings_remove(given, keys[i]);
	}
}

static void read_section(const struct job_section *s, struct job *job, struct settings *given,
			 struct settings *resolved, struct problems *problems)
{
	char *base = (char *)job;

	if (s->registry == &models && layer_list_given(given, s->prefix)) {
		layer_list_read(&job->layers, given, s->prefix, resolved, problems);
	} else if (s->registry) {
		read_part(s, (struct part *)(void *)(base + s->part_offset), given, resolved,
			  problems);
		if (!s->fallback)
			suggest_selector(s, given, problems);
	}
	if (s->options)
		opt_read(s->options, given, s->prefix, base + s->params_offset, resolved, problems);
	if (s->check)
		s->check(job, given, resolved, problems);
}

/* Parses "40000-40100"; one number is a range of one. */
static bool names_a_directory(const char *name)
{
	if (!name || name[0] == '.' || strlen(name) > NAME_BYTES)
		return false;
	for (; *name; name++)
		if (*name == '/' || (unsigned char)*name < ' ')
			return false;
	return true;
}

static void check_emulation(const struct job *job, const struct settings *resolved,
			    struct problems *problems)
{
	const struct setting *where = settings_find(resolved, "transport.emulate");
	const struct transport *transport = PART_AS(&job->transport, struct transport);

	if (job->params.emulate && job->transport.entry && !transport->threads)
		problems_add(problems, where->value_location,
			     "transport.emulate: network emulation works only when all ranks run "
			     "in one process; set transport.name to inproc");
	where = settings_find(resolved, "transport.emulate_rtt");
	if (job->params.emulate_rtt && !job->params.emulate)
		problems_add(problems, where->value_location,
			     "transport.emulate_rtt: requires transport.emulate");
}

static void check_fault(const struct job *job, const struct settings *resolved,
			struct problems *problems)
{
	const struct fault_params *fault = &job->fault;

	if (fault->ranks.count && fault->kind == FAULT_NONE)
		problems_add(problems, settings_find(resolved, "fault.rank")->value_location,
			     "fault.rank: requires fault.kind, which sets how the gradients are "
			     "corrupted");
	if (fault->kind != FAULT_NONE && fault->ranks.count == 0)
		problems_add(problems, settings_find(resolved, "fault.kind")->value_location,
			     "fault.kind: requires fault.rank, which lists the ranks that send "
			     "corrupted gradients");
}

static void check_patience(const struct job *job, const struct settings *resolved,
			   struct problems *problems)
{
	const struct setting *where = settings_find(resolved, "train.patience");

	if (job->params.patience == 0)
		return;
	if (job->params.best == BEST_NONE)
		problems_add(problems, where->value_location,
			     "train.patience needs a metric to monitor; set checkpoint.best to "
			     "accuracy, loss or r2");
	if (job->params.eval_every == 0 && job->params.eval_steps == 0)
		problems_add(problems, where->value_location,
			     "train.patience: early stopping needs periodic evaluations; set "
			     "train.eval_every or train.eval_steps to 1 or more");
}

static void check_metrics(const struct job *job, const struct settings *resolved,
			  struct problems *problems)
{
	const struct opt_texts *names = &job->params.metrics;

	for (size_t i = 0; i < names->count; i++)
		if (!registry_find(&metrics_sinks, names->values[i]))
			registry_report_unknown(&metrics_sinks, settings_find(resolved, "metrics"),
						names->values[i], problems);
}

/* The last step of job_read. Parts whose names were invalid have no entry. */
static void job_check(const struct job *job, const struct settings *resolved,
		      struct problems *problems)
{
	const char *name = job->params.name;
	const char *command_key = job_kind(job)->command_key;
	const struct setting *where = command_key ? settings_find(resolved, command_key) : NULL;

	if (where && !job_program(job))
		problems_add(problems, where->value_location, "%s: the program name is empty",
			     where->key);
	where = settings_find(resolved, "name");
	if (!names_a_directory(name))
		problems_add(problems, where->value_location,
			     "name: '%s' is not a valid directory name", name ? name : "");
	where = settings_find(resolved, "plan.links");
	if (!job->plan.links && !where->values[0][0])
		problems_add(problems, where->value_location,
			     "plan.links: must be auto, probe, none or a file name");
	where = settings_find(resolved, "transport.port");
	if (job->params.port && !sock_is_port_range(job->params.port))
		problems_add(problems, where->value_location,
			     "transport.port: invalid port '%s'; expected a port or a range such "
			     "as 40000-40100",
			     job->params.port);
	check_metrics(job, resolved, problems);
	check_emulation(job, resolved, problems);
	feedback_check(job, resolved, problems);
	sync_report_conflicts(&job->sync, resolved, problems);
	check_fault(job, resolved, problems);
	if (job_method(job)->rules.check)
		job_method(job)->rules.check(job, resolved, problems);
	conflicts_report(job, resolved, problems);
	check_patience(job, resolved, problems);
	class_weights_check(&job->params.class_weights, resolved, problems);
}

void job_read(struct job *job, struct settings *given, struct settings *resolved,
	      struct problems *problems)
{
	enum job_kind_id kind = job_kind_of(given);
	enum job_owner owner = job_kind_owner(kind);
	struct settings none = { 0 }, unused = { 0 };

	given->version = defaults_version(given);
	expand_batch(given);
	class_weights_expand(given);
	method_expand(given);
	if (owner & (JOB_LAUNCH | JOB_COMMAND))
		job_expand(given);
	if (owner != JOB_LAUNCH)
		sync_add_implied(given);
	if (owner == JOB_BUILTIN)
		method_defaults(given);
	job->kind = kind;
	for (const struct job_section *s = job_sections; s->prefix; s++) {
		if (s->owner & owner)
			read_section(s, job, given, resolved, problems);
		else if (job_kind(job)->refusal)
			refuse(s, job, given, problems);
		if (!(s->owner & owner) && (s->owner & JOB_TRAINS) == JOB_TRAINS)
			read_section(s, job, &none, &unused, problems); /* the defaults */
	}
	settings_release(&unused);
	if (owner != JOB_LAUNCH)
		compress_rules_read(&job->compress_rules, given, "compress", resolved, problems);
	if (owner == JOB_BUILTIN) {
		job->base = job->model_params.pretrained ? job_base_new() : NULL;
		shard_read(given, &job->shard, resolved, problems);
		census_read_job(job);
	}
	if (owner != JOB_LAUNCH)
		sync_report_misplaced(given, problems);
	suggest_hosts(given, problems);
	settings_report_unused(given, resolved, problems);
	sync_resolve(&job->sync);
	job_auto_read(job);
	feedback_settle(job);
	settle_outputs(&job->params.outputs, resolved, problems);
	job_check(job, resolved, problems);
}

int job_parse(struct job *job, const char *recipe, struct error *err)
{
	SCOPED(settings_release) struct settings given = { 0 }, resolved = { 0 };
	SCOPED(problems_release) struct problems problems = { 0 };

	if (recipe_parse(&given, recipe, strlen(recipe), "recipe.yaml", &problems, err) < 0)
		return -1;
	job_read(job, &given, &resolved, &problems);
	return problems.count ? error_set(err, "%s", buf_text(&problems.text)) : 0;
}

void job_release(struct job *job)
{
	for (const struct job_section *s = job_sections; s->prefix; s++) {
		char *base = (char *)job;

		if (s->registry)
			part_release((struct part *)(void *)(base + s->part_offset));
		if (s->options)
			opt_release(s->options, base + s->params_offset);
	}
	compress_rules_release(&job->compress_rules);
	layer_list_release(&job->layers);
	job_base_free(job->base);
	*job = (struct job){ 0 };
}
