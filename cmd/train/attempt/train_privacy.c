/* Decides whether a run may report an epsilon, and accounts for its private rounds. */
#include "cmd/train/attempt/train_privacy.h"

#include <math.h>
#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/attempt/command.h"
#include "cmd/train/state/train.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/rundir/history.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/result.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"
#include "runtime/compress/core/privacy.h"
#include "runtime/job/job_privacy.h"

static void withhold_epsilon(struct train *train, const char *reason)
{
	if (train->privacy.unprotected)
		return;
	train->privacy.unprotected = true;
	log_warn("no epsilon is reported, because %s; for an epsilon, start a new run", reason);
}

/* Prints the settings on which the privacy loss of a step depends. */
static void print_noise(const struct settings *recipe, struct buf *out)
{
	static const char *const keys[] = { "compress*.epsilon", "compress*.delta",
					    "compress*.noise", "compress*.match", NULL };

	for (const struct setting *s = recipe->entries; s < recipe->entries + recipe->count; s++)
		if (path_matches(s->key, keys, 0))
			buf_addf(out, "%s=%s\n", s->key, s->values[0]);
}

/* The ranks compute the loss of all steps from the current settings. */
static bool changes_noise(const struct train *train)
{
	SCOPED(job_load_release) struct job_load before = { .trained = true, .recorded = true };
	SCOPED_FREE char *recipe = rundir_file(&train->rundir, RUNDIR_RECIPE);
	SCOPED_BUF struct buf was = { 0 }, is = { 0 };

	/* Other keys may be invalid without this command's flags, which does not matter here. */
	job_load(&before, recipe, &(struct job_flags){ 0 });
	print_noise(&before.resolved, &was);
	print_noise(&train->load->resolved, &is);
	return strcmp(buf_text(&was), buf_text(&is)) != 0;
}

int train_privacy_keep(const struct train *train, struct error *err)
{
	if (job_has_noisy_rounds(&train->load->job) ||
	    !run_file_exists(train->rundir.path, RUNDIR_PRIVACY))
		return 0;
	return error_set(err, "sync.noise_multiplier: a private run cannot be resumed without "
			      "noise; start a new run with model.init_from");
}

/* The record adds up the rounds of all attempts, whatever their noise. */
static void resume_rounds(struct train *train)
{
	SCOPED_JSON struct json *record = run_file_json(train->rundir.path, RUNDIR_PRIVACY);

	train->privacy.mu = json_get_real(record, "mu", -1);
	if (!(train->privacy.mu >= 0) || !train->restore.is_private)
		withhold_epsilon(train,
				 "the earlier steps have no privacy guarantee, or " RUNDIR_PRIVACY
				 " is missing or damaged");
}

/* The checkpoint covers the steps before it, even if their metrics were lost. The metrics cover
 * later steps, whose messages were also sent, and runs without checkpoints. */
void train_privacy_resume(struct train *train, bool edited)
{
	struct history history;

	if (job_has_noisy_rounds(&train->load->job)) {
		resume_rounds(train);
		return;
	}
	if (job_privacy(&train->load->job) != JOB_SECRET_NOISE)
		return;
	history = history_read(train->rundir.path, 0);
	if ((train->restore_dir && !train->restore.is_private) ||
	    (history.last_step && !result_has_epsilon(history.last_step)))
		withhold_epsilon(train, "the earlier steps have no privacy guarantee");
	else if (edited)
		withhold_epsilon(train, "the run's recipe was edited, so the noise of the earlier "
					"steps is unknown");
	else if ((train->restore_dir || history.last_step) && changes_noise(train))
		withhold_epsilon(train, "the earlier steps had other noise settings");
	history_release(&history);
}

/* The ranks count steps from the command's latest start, and it may build another model. */
void train_privacy_restart(struct train *train)
{
	if (job_privacy(&train->load->job) == JOB_SECRET_NOISE && command_restarts(train))
		withhold_epsilon(train, "it would not cover the script's earlier starts");
}

bool train_is_private(const struct train *train)
{
	return job_privacy(&train->load->job) == JOB_SECRET_NOISE && !train->privacy.unprotected;
}

bool train_counts_rounds(const struct train *train)
{
	return job_has_noisy_rounds(&train->load->job) && !train->privacy.unprotected;
}

/* Returns the largest number of ranks that train on one client's samples. */
static size_t ranks_per_client(const struct job *job, const struct hosts *hosts)
{
	size_t most = 1;

	if (job->shard.kind == SHARD_IID)
		return hosts_slots(hosts);
	for (size_t i = 0; i < hosts->count && job_data_on_hosts(job); i++)
		most = hosts->entries[i].slots > most ? hosts->entries[i].slots : most;
	return most;
}

struct privacy_loss train_privacy_loss(const struct job *job, const struct hosts *hosts, double mu,
				       uint64_t from, uint64_t to)
{
	struct sync_noise noise = job_strategy(job)->planning.noise(job->sync.params);
	uint64_t rounds = to > from ? to / noise.period - from / noise.period : 0;

	mu = sqrt(mu * mu +
		  pow(noise.distance, 2) * (double)(rounds * ranks_per_client(job, hosts)));
	return (struct privacy_loss){ mu, privacy_epsilon(mu, noise.delta), noise.delta };
}

static struct privacy_loss loss_until(const struct train *train, uint64_t step)
{
	return train_privacy_loss(&train->load->job, &train->hosts, train->privacy.mu,
				  train->restore.step, step);
}

double train_privacy_epsilon(const void *train, uint64_t step)
{
	return loss_until(train, step).epsilon;
}

int train_privacy_record(const struct train *train, uint64_t step, struct error *err)
{
	struct privacy_loss loss = loss_until(train, step);
	SCOPED_JSON struct json *record = json_object_new();

	json_add_real(record, "mu", loss.mu);
	json_add_real(record, "epsilon", loss.epsilon);
	json_add_real(record, "delta", loss.delta);
	return run_file_write_json(train->rundir.path, RUNDIR_PRIVACY, record, err);
}
