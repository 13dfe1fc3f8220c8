/* Restricts a run to the hosts in plan.hosts. */
#include "cmd/train/train_subset.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/elastic.h"
#include "cmd/train/train.h"
#include "cmd/train/train_network.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/config/opt.h"
#include "lib/elastic/members.h"
#include "lib/system/log.h"

static const char key[] = "plan.hosts";

/* Returns the host of each rank of the run without plan.hosts. */
static struct opt_texts all_ranks(const struct train *train)
{
	struct hosts pool = train->elastic ? members_full(elastic_members(train->elastic))
					   : (struct hosts){ 0 };
	const struct hosts *all = train->elastic	    ? &pool
				  : train->subset.all.count ? &train->subset.all
							    : &train->hosts;
	struct opt_texts ranks = train_network_place(train, all, NULL);

	free(pool.entries);
	return ranks;
}

void train_subset_store(struct train *train, char *const *hosts, const bool *keeps, size_t world)
{
	struct setting *setting = settings_find(&train->load->resolved, key);
	const char *last = "";

	setting_replace(setting, "[]");
	for (size_t rank = 0; rank < world; rank++) {
		if ((keeps && !keeps[rank]) || strcmp(hosts[rank], last) == 0)
			continue;
		last = hosts[rank];
		setting_add_value(setting, last, strlen(last));
	}
	settings_remove(&train->load->given, key);
	settings_copy(&train->load->given, key, setting);
}

/* All ranks of an emulated network are slots of this machine. */
static void select_hosts(struct train *train)
{
	const struct train_subset *subset = &train->subset;
	struct opt_texts ranks = all_ranks(train);
	struct hosts *hosts = &train->hosts;
	size_t rank = 0;

	hosts->count = 0;
	for (size_t i = 0; i < subset->all.count; i++) {
		struct host host = subset->all.entries[i];

		host.slots = 0;
		for (size_t slot = 0; slot < subset->all.entries[i].slots; slot++, rank++)
			host.slots += subset->names.count == 0 ||
				      opt_texts_contain(&subset->names, ranks.values[rank]);
		host.patience_s = hosts->entries[0].patience_s;
		if (host.slots)
			hosts->entries[hosts->count++] = host;
	}
	opt_texts_release(&ranks);
}

void train_subset_apply(struct train *train)
{
	const struct setting *setting = settings_find(&train->load->resolved, key);
	struct train_subset *subset = &train->subset;

	opt_texts_release(&subset->names);
	for (size_t i = 0; i < setting->count; i++)
		if (setting->values[i][0])
			opt_texts_add(&subset->names, setting->values[i]);
	if (train->flags->job.ranks) /* the members follow the names */
		return;
	if (subset->all.count == 0) {
		subset->all = train->hosts;
		train->hosts = (struct hosts){ .entries = xcalloc(subset->all.count,
								  sizeof(struct host)) };
	}
	select_hosts(train);
}

static size_t count_name(const char *const *names, size_t count, const char *name)
{
	size_t found = 0;

	for (size_t i = 0; i < count; i++)
		found += strcmp(names[i], name) == 0;
	return found;
}

void train_subset_narrow(struct train *train, const char *const *hosts, size_t world)
{
	struct train_subset *subset = &train->subset;
	struct opt_texts kept = { 0 };
	bool emulated = train->load->job.params.emulate;
	size_t count = 0, left = world;

	if (!train->elastic && subset->all.count == 0)
		train_subset_apply(train);
	for (size_t i = 0; i < train->hosts.count; i++) {
		struct host host = train->hosts.entries[i];

		host.slots = emulated ? numbers_min(host.slots, left)
				      : count_name(hosts, world, host.name);
		left -= host.slots;
		if (host.slots)
			train->hosts.entries[count++] = host;
	}
	train->hosts.count = count;
	if (train->elastic) /* its members follow the names, and the spare ones must return */
		return;
	for (size_t i = 0; i < world; i++)
		if (!opt_texts_contain(&kept, hosts[i]))
			opt_texts_add(&kept, hosts[i]);
	opt_texts_release(&subset->names);
	subset->names = kept;
}

/* Returns the first name in plan.hosts that is not a host of the run, or NULL. */
static const char *find_unknown(const struct train *train, struct buf *known)
{
	const struct setting *setting = settings_find(&train->load->resolved, key);
	struct opt_texts ranks = all_ranks(train);
	const char *unknown = NULL;

	for (size_t i = 0; i < setting->count && !unknown; i++)
		if (setting->values[i][0] && !opt_texts_contain(&ranks, setting->values[i]))
			unknown = setting->values[i];
	for (size_t i = 0; i < ranks.count; i++)
		if (i == 0 || strcmp(ranks.values[i], ranks.values[i - 1]) != 0)
			buf_addf(known, "%s%s", i ? ", " : "", ranks.values[i]);
	opt_texts_release(&ranks);
	return unknown;
}

/* A resumed run forgets its choice if it has other hosts. */
int train_subset_open(struct train *train, struct error *err)
{
	const struct setting *setting = settings_find(&train->load->resolved, key);
	struct buf known = { 0 };
	const char *unknown;
	int status = 0;

	if (!setting || setting->count == 0)
		return 0;
	unknown = find_unknown(train, &known);
	if (train->load->recorded && !job_record_is_set(train->load, key) &&
	    (unknown || train->flags->job.hosts))
		train_subset_store(train, NULL, NULL, 0);
	else if (unknown)
		status = error_set(err, "%s: '%s' is not a host of this run; its hosts are %s", key,
				   unknown, buf_text(&known));
	if (status == 0)
		train_subset_apply(train);
	buf_release(&known);
	return status;
}

struct fault_params train_subset_faults(const struct train *train)
{
	struct opt_texts ranks = all_ranks(train), training = train_network_names(train);
	bool *keeps = xcalloc(ranks.count, sizeof(*keeps));
	struct fault_params faults;

	for (size_t rank = 0; rank < ranks.count; rank++) /* a host's first slots train */
		keeps[rank] =
			train->subset.names.count == 0 ||
			count_name((const char *const *)ranks.values, rank, ranks.values[rank]) <
				count_name((const char *const *)training.values, training.count,
					   ranks.values[rank]);
	faults = fault_select(&train->load->job.fault, keeps, ranks.count);
	free(keeps);
	opt_texts_release(&ranks);
	opt_texts_release(&training);
	return faults;
}

void train_subset_recipe(const struct train *train, struct settings *recipe)
{
	const struct opt_texts *names = &train->subset.names;
	struct setting *setting = settings_find(recipe, key);
	struct fault_params faults;

	if (names->count == 0)
		return;
	setting_replace(setting, "[]");
	for (size_t i = 0; i < names->count; i++)
		setting_add_value(setting, names->values[i], strlen(names->values[i]));
	faults = train_subset_faults(train);
	fault_write(&faults, recipe);
	fault_release(&faults);
}

void train_subset_release(struct train *train)
{
	opt_texts_release(&train->subset.names);
	if (train->subset.all.count) {
		free(train->hosts.entries);
		train->hosts = train->subset.all;
	}
	hosts_release(&train->hosts);
}
