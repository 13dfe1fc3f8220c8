/* Restricts a run to the hosts in plan.hosts. */
#include "cmd/train/state/train_subset.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/planning/network.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/elastic/members.h"

static const char key[] = "plan.hosts";

/* Returns the host of each rank of the run without plan.hosts. */
static struct opt_texts all_ranks(const struct train_subset *subset)
{
	struct hosts pool = subset->members ? members_full(subset->members) : (struct hosts){ 0 };
	const struct hosts *all = subset->members     ? &pool
				  : subset->all.count ? &subset->all
						      : subset->hosts;
	struct opt_texts ranks =
		network_rank_hosts(&(struct network_env){ &subset->load->job, all });

	free(pool.entries);
	return ranks;
}

void train_subset_store(struct train_subset *subset, char *const *hosts, const bool *keeps,
			size_t world)
{
	struct setting *setting = settings_find(&subset->load->resolved, key);
	const char *last = "";

	setting_replace(setting, "[]");
	for (size_t rank = 0; rank < world; rank++) {
		if ((keeps && !keeps[rank]) || strcmp(hosts[rank], last) == 0)
			continue;
		last = hosts[rank];
		setting_add_value(setting, last, strlen(last));
	}
	settings_remove(&subset->load->given, key);
	settings_copy(&subset->load->given, key, setting);
}

/* All ranks of an emulated network are slots of this machine. */
static void select_hosts(struct train_subset *subset)
{
	SCOPED(opt_texts_release) struct opt_texts ranks = all_ranks(subset);
	struct hosts *hosts = subset->hosts;
	double patience_s = hosts->entries[0].patience_s;
	size_t rank = 0;

	*hosts = (struct hosts){ .entries = xcalloc(subset->all.count, sizeof(struct host)) };
	ARRAY_APPEND(subset->selections, subset->selection_count, hosts->entries);
	for (size_t i = 0; i < subset->all.count; i++) {
		struct host host = subset->all.entries[i];

		host.slots = 0;
		for (size_t slot = 0; slot < subset->all.entries[i].slots; slot++, rank++)
			host.slots += subset->names.count == 0 ||
				      opt_texts_contain(&subset->names, ranks.values[rank]);
		host.patience_s = patience_s;
		if (host.slots)
			hosts->entries[hosts->count++] = host;
	}
}

void train_subset_apply(struct train_subset *subset)
{
	const struct setting *setting = settings_find(&subset->load->resolved, key);

	opt_texts_release(&subset->names);
	for (size_t i = 0; i < setting->count; i++)
		if (setting->values[i][0])
			opt_texts_add(&subset->names, setting->values[i]);
	if (subset->elastic) /* the members follow the names */
		return;
	if (subset->all.count == 0)
		subset->all = *subset->hosts;
	select_hosts(subset);
}

static size_t count_name(const char *const *names, size_t count, const char *name)
{
	size_t found = 0;

	for (size_t i = 0; i < count; i++)
		found += strcmp(names[i], name) == 0;
	return found;
}

void train_subset_narrow(struct train_subset *subset, const char *const *hosts, size_t world)
{
	struct opt_texts kept = { 0 };
	bool emulated = subset->load->job.params.emulate;
	size_t count = 0, left = world;
	struct host *entries;

	if (!subset->elastic && subset->all.count == 0)
		train_subset_apply(subset);
	entries = xcalloc(subset->hosts->count, sizeof(*entries));
	for (size_t i = 0; i < subset->hosts->count; i++) {
		struct host host = subset->hosts->entries[i];

		host.slots = emulated ? numbers_min(host.slots, left)
				      : count_name(hosts, world, host.name);
		left -= host.slots;
		if (host.slots)
			entries[count++] = host;
	}
	/* Open sessions borrow the old array. An elastic run frees the current array itself. */
	ARRAY_APPEND(subset->selections, subset->selection_count,
		     subset->elastic ? subset->hosts->entries : entries);
	subset->hosts->entries = entries;
	subset->hosts->count = count;
	if (subset->elastic) /* its members follow the names, and the spare ones must return */
		return;
	for (size_t i = 0; i < world; i++)
		if (!opt_texts_contain(&kept, hosts[i]))
			opt_texts_add(&kept, hosts[i]);
	opt_texts_release(&subset->names);
	subset->names = kept;
}

/* Returns the first name in plan.hosts that is not a host of the run, or NULL. */
static const char *find_unknown(const struct train_subset *subset, struct buf *known)
{
	const struct setting *setting = settings_find(&subset->load->resolved, key);
	SCOPED(opt_texts_release) struct opt_texts ranks = all_ranks(subset);
	const char *unknown = NULL;

	for (size_t i = 0; i < setting->count && !unknown; i++)
		if (setting->values[i][0] && !opt_texts_contain(&ranks, setting->values[i]))
			unknown = setting->values[i];
	for (size_t i = 0; i < ranks.count; i++)
		if (i == 0 || strcmp(ranks.values[i], ranks.values[i - 1]) != 0)
			buf_addf(known, "%s%s", i ? ", " : "", ranks.values[i]);
	return unknown;
}

/* A resumed run forgets its choice if it has other hosts. */
int train_subset_open(struct train_subset *subset, bool named, struct error *err)
{
	const struct setting *setting = settings_find(&subset->load->resolved, key);
	SCOPED_BUF struct buf known = { 0 };
	const char *unknown;

	if (!setting || setting->count == 0)
		return 0;
	unknown = find_unknown(subset, &known);
	if (subset->load->recorded && !job_record_is_set(subset->load, key) && (unknown || named))
		train_subset_store(subset, NULL, NULL, 0);
	else if (unknown)
		return error_set(err, "%s: '%s' is not a host of this run; its hosts are %s", key,
				 unknown, buf_text(&known));
	train_subset_apply(subset);
	return 0;
}

struct fault_params train_subset_faults(const struct train_subset *subset)
{
	struct network_env env = { &subset->load->job, subset->hosts, &subset->names };
	SCOPED(opt_texts_release) struct opt_texts ranks = all_ranks(subset);
	SCOPED(opt_texts_release) struct opt_texts training = network_rank_hosts(&env);
	SCOPED_FREE bool *keeps = xcalloc(ranks.count, sizeof(*keeps));

	for (size_t rank = 0; rank < ranks.count; rank++) /* a host's first slots train */
		keeps[rank] =
			subset->names.count == 0 ||
			count_name((const char *const *)ranks.values, rank, ranks.values[rank]) <
				count_name((const char *const *)training.values, training.count,
					   ranks.values[rank]);
	return fault_select(&subset->load->job.fault, keeps, ranks.count);
}

void train_subset_recipe(const struct train_subset *subset, struct settings *recipe)
{
	const struct opt_texts *names = &subset->names;
	struct setting *setting = settings_find(recipe, key);
	SCOPED(fault_release) struct fault_params faults = { 0 };

	if (names->count == 0)
		return;
	setting_replace(setting, "[]");
	for (size_t i = 0; i < names->count; i++)
		setting_add_value(setting, names->values[i], strlen(names->values[i]));
	faults = train_subset_faults(subset);
	fault_write(&faults, recipe);
}

void train_subset_release(struct train_subset *subset)
{
	opt_texts_release(&subset->names);
	for (size_t i = 0; i < subset->selection_count; i++)
		free(subset->selections[i]);
	free(subset->selections);
	if (subset->all.count)
		*subset->hosts = subset->all;
}
