/* dstrain queue: many jobs on the same machines. */
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/queue/serve.h"
#include "cmd/queue/subcommands.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/queue/job_ids.h"
#include "lib/queue/job_process.h"
#include "lib/queue/job_queue.h"
#include "lib/schedule/policy.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define RECLAIM_S 300.0 /* the default of --timeout */

static const char *const words[] = { "add",    "rm",   "pause",	  "resume", "top",
				     "policy", "lend", "reclaim", "serve",  NULL };

static const struct subcommand {
	const char *word;
	size_t least, most; /* operands */
	const char *usage;
	const char *event, *said; /* if it changes jobs */
} subcommands[] = {
	{ "add", 1, SIZE_MAX, .usage = "needs a recipe, or a command line after `--`" },
	{ "rm", 1, SIZE_MAX, "needs a job ID", "remove",
	  "was removed from the queue; its run directory is kept" },
	{ "pause", 1, SIZE_MAX, "needs a job ID", "pause",
	  "is paused; continue it with `dstrain queue resume`" },
	{ "resume", 1, SIZE_MAX, "needs a job ID", "resume", "is queued again" },
	{ "top", 1, SIZE_MAX, "needs a job ID", "top", "was moved to the front of the queue" },
	{ "policy", 0, 1, .usage = "takes one name" },
	{ "lend", 1, 1, .usage = "needs one hosts file, or a list such as a:4,b:4" },
	{ "reclaim", 1, SIZE_MAX, .usage = "needs a number of hosts, or their names" },
	{ "serve", 0, 0, .usage = "takes no arguments" },
};

/* Words of other queues. */
static const struct {
	const char *theirs, *ours;
} synonyms[] = {
	{ "cancel", "dstrain queue rm" },      { "delete", "dstrain queue rm" },
	{ "remove", "dstrain queue rm" },      { "stop", "dstrain queue rm" },
	{ "kill", "dstrain queue rm" },	       { "hold", "dstrain queue pause" },
	{ "release", "dstrain queue resume" }, { "submit", "dstrain queue add" },
	{ "run", "dstrain queue add" },	       { "list", "dstrain queue" },
	{ "status", "dstrain queue" },	       { "ls", "dstrain queue" },
	{ "retry", "dstrain queue resume" },   { "restart", "dstrain queue resume" },
};

static int check_change(const struct subcommand *change, const struct job_queue *queue, unsigned id,
			struct error *err)
{
	const struct queue_job *job = job_queue_find(queue, id);

	for (size_t i = 0; strcmp(change->word, "resume") == 0 && i < job->host_count; i++)
		if (!job->hosts[i].loaned && queue_loan_of(queue, job->hosts[i].machine))
			return error_set(
				err, "job %u lists host '%s', which is on loan; reclaim it first",
				id, job->hosts[i].name);
	if (job->state == QUEUE_DONE && strcmp(change->word, "rm") != 0)
		return error_set(err, "job %u (%s) has already finished", job->id, job->name);
	if (job->state == QUEUE_FAILED && strcmp(change->word, "pause") == 0)
		return error_set(err,
				 "job %u (%s) has failed; to restart it: dstrain queue "
				 "resume %u",
				 job->id, job->name, job->id);
	if (job->state == QUEUE_RUNNING && strcmp(change->word, "pause") == 0 &&
	    queue_job_command(job))
		return error_set(err,
				 "cannot pause job %u (%s): it runs a shell command, not a recipe, "
				 "so it has no checkpoint to resume from; to stop it: dstrain "
				 "queue rm %u",
				 job->id, job->name, job->id);
	return 0;
}

/* Skips the jobs of a range to which the change does not apply. */
static int select_jobs(struct job_ids *ids, const struct job_queue *queue,
		       const struct subcommand *change, const struct queue_flags *flags,
		       struct error *err)
{
	size_t kept = 0;

	for (size_t i = 1; i < flags->train.common.operand_count; i++)
		if (job_ids_parse(ids, queue, flags->train.common.operands[i], err) < 0)
			return -1;
	for (size_t i = 0; i < ids->count; i++)
		if (check_change(change, queue, ids->entries[i].id, err) == 0)
			ids->entries[kept++] = ids->entries[i];
		else if (ids->entries[i].named)
			return -1;
	ids->count = kept;
	return kept ? 0 : -1;
}

static void warn_blocked(struct job_queue *queue, const struct job_ids *ids)
{
	job_queue_read(queue, IGNORE_ERROR);
	for (size_t i = 0; i < ids->count; i++) {
		const struct queue_job *job = job_queue_find(queue, ids->entries[i].id);

		if (job && job->blocker)
			log_warn("job %u cannot start, because it depends on job %u, which failed "
				 "or was removed",
				 job->id, job->blocker);
	}
}

/* Holds the journal's lock throughout, so that no selected job starts in between. */
static int change_jobs(struct job_queue *queue, const struct subcommand *change,
		       const struct queue_flags *flags)
{
	SCOPED(job_ids_release) struct job_ids ids = { 0 };
	int status = EXIT_DONE;
	struct error err;
	size_t done = 0;

	if (job_queue_lock(queue, &err) < 0)
		status = EXIT_FAILED;
	else if (select_jobs(&ids, queue, change, flags, &err) < 0)
		status = EXIT_USAGE;
	while (status == EXIT_DONE && done < ids.count)
		if ((flags->train.allow_changes &&
		     job_queue_note(queue, "allow", ids.entries[done].id, NULL, &err) < 0) ||
		    job_queue_note(queue, change->event, ids.entries[done].id, NULL, &err) < 0)
			status = EXIT_FAILED;
		else
			done++;
	journal_unlock(&queue->journal);
	for (size_t i = 0; i < done; i++)
		log_info("job %u (%s) %s", ids.entries[i].id,
			 job_queue_find(queue, ids.entries[i].id)->name, change->said);
	if (status == EXIT_DONE && strcmp(change->word, "resume") == 0)
		warn_blocked(queue, &ids);
	return status == EXIT_DONE ? status : output_failure(status, &err);
}

/* Sets the policy if a name is given, and prints it. */
static int run_policy(const struct job_queue *queue, const struct flags *flags)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, QUEUE_POLICY_FILE);
	const struct schedule_policy *policy;
	SCOPED_JSON struct json *json = json_object_new();
	struct error err;

	if (flags->operand_count > 1) {
		const char *name = flags->operands[1];

		if (!output_find(&schedule_policies, name, &err))
			return output_failure(EXIT_USAGE, &err);
		if (file_write(path, name, strlen(name), &err) < 0 ||
		    server_retire(queue, false, &err) < 0)
			return output_failure(EXIT_FAILED, &err);
	}
	if (!(policy = queue_serve_policy(queue, &err)))
		return output_failure(EXIT_FAILED, &err);
	json_add_text(json, "policy", policy->entry.name);
	if (flags->json)
		output_json(json);
	else
		puts(policy->entry.name);
	return EXIT_DONE;
}

/* For the queue itself: the process of a job. It reads only the events of that job. */
static int run_job_process(const struct queue_flags *flags)
{
	SCOPED(job_queue_release) struct job_queue queue = { 0 };
	uint64_t id, start;
	struct error err;

	if (units_count(&id, flags->train.common.operands[1], &err) < 0 ||
	    units_count(&start, flags->train.common.operands[2], &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (job_queue_open(&queue, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	queue.journal.only = (unsigned)id;
	return job_process_run(&queue, (unsigned)id, (unsigned)start);
}

static bool has_flags_of_add(const struct queue_flags *flags)
{
	return flags->train.job.hosts || flags->train.job.ranks || flags->train.run_dir ||
	       flags->train.job.set.count || flags->train.job.env.count ||
	       flags->train.job.adapts || flags->train.job.emulate || flags->train.job.links ||
	       flags->train.notify || flags->train.patience_s > 0 || flags->train.orphans_s > 0 ||
	       flags->train.alert || flags->train.alert_s > 0 || flags->after || flags->retries ||
	       flags->duration_s > 0 || flags->trains || flags->no_loans;
}

static int refuse_word(const char *word, struct error *err)
{
	if (strcmp(word, "logs") == 0 || strcmp(word, "log") == 0)
		return error_set(err,
				 "unknown queue subcommand '%s'; use `dstrain logs RUN` for a "
				 "training job, or find any job's log file with "
				 "`dstrain queue --json`",
				 word);
	for (size_t i = 0; i < ARRAY_SIZE(synonyms); i++)
		if (strcmp(word, synonyms[i].theirs) == 0)
			return error_set(err, "unknown queue subcommand '%s'; use `%s`", word,
					 synonyms[i].ours);
	return output_unknown("queue subcommand", word, words, ARRAY_SIZE(words) - 1,
			      "dstrain queue --help", err);
}

static int check_words(const struct queue_flags *flags, struct error *err)
{
	const char *word = flags->train.common.operand_count ? flags->train.common.operands[0] : "";
	bool adds = strcmp(word, "add") == 0;
	size_t i = 0, count = flags->train.common.operand_count - 1;

	if (!adds && has_flags_of_add(flags))
		return error_set(err, "job flags such as --hosts and --set are only valid with "
				      "`dstrain queue add`");
	if (flags->train.allow_changes && strcmp(word, "resume") != 0)
		return error_set(err, "--allow-changes is only valid with `dstrain queue resume`");
	if (flags->timeout_s != RECLAIM_S && strcmp(word, "reclaim") != 0)
		return error_set(err, "--timeout is only valid with `dstrain queue reclaim`");
	if (!*word || (strcmp(word, "job") == 0 && count == 2))
		return 0;
	while (i < ARRAY_SIZE(subcommands) && strcmp(subcommands[i].word, word) != 0)
		i++;
	if (i == ARRAY_SIZE(subcommands))
		return refuse_word(word, err);
	if (count < subcommands[i].least || count > subcommands[i].most)
		return error_set(err, "'dstrain queue %s' %s", word, subcommands[i].usage);
	if (adds && flags->train.common.plain_count > 2)
		return error_set(err,
				 "only one recipe can be added at a time; to add a shell command, "
				 "put it after `--`, as in `dstrain queue add -- ./eval.sh`");
	return 0;
}

static int run_word(struct job_queue *queue, const char *word, const struct queue_flags *flags)
{
	struct error err;

	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++)
		if (subcommands[i].event && strcmp(subcommands[i].word, word) == 0)
			return change_jobs(queue, &subcommands[i], flags);
	if (strcmp(word, "add") == 0)
		return queue_add_job(queue, flags);
	if (strcmp(word, "policy") == 0)
		return run_policy(queue, &flags->train.common);
	if (strcmp(word, "job") == 0)
		return run_job_process(flags);
	if (!queue_serve_policy(queue, &err))
		log_warn("%s; until then, the queue uses its default policy", err.text);
	if (job_queue_read(queue, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if (strcmp(word, "lend") == 0)
		return queue_lend(queue, &flags->train.common);
	if (strcmp(word, "reclaim") == 0)
		return queue_reclaim(queue, &flags->train.common, flags->timeout_s);
	return strcmp(word, "serve") == 0 ? queue_serve(queue)
					  : queue_list(queue, &flags->train.common);
}

static int queue_main(const struct flags *common)
{
	const struct queue_flags *flags = FLAGS_AS(common, struct queue_flags);
	const char *word = flags->train.common.operand_count ? flags->train.common.operands[0] : "";
	SCOPED(job_queue_release) struct job_queue queue = { 0 };
	struct error err;
	struct stat dir;
	int status;

	if (check_words(flags, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (job_queue_open(&queue, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	if ((strcmp(word, "lend") == 0 || strcmp(word, "reclaim") == 0) &&
	    stat(queue.journal.dir, &dir) == 0 && dir.st_uid != geteuid())
		return output_misuse("only the owner of the queue in '%s' may %s hosts",
				     queue.journal.dir, word);
	status = run_word(&queue, word, flags);
	if (strcmp(word, "serve") != 0 && !stop_signal()) /* not during a shutdown */
		queue_serve_start(&queue);
	return status;
}

#define TO(field) offsetof(struct queue_flags, field)

static const struct flag queue_flag_table[] = {
	{ FLAG_HOSTS(TO(train.job.hosts)) },
	{ FLAG_RANKS(TO(train.job.ranks)) },
	{ FLAG_PATIENCE(TO(train.patience_s)) },
	{ FLAG_ORPHANS(TO(train.orphans_s)) },
	{ FLAG_SET(TO(train.job.set)) },
	{ FLAG_SYNC(TO(train.job.set)) },
	{ FLAG_COMPRESS(TO(train.job.set)) },
	{ FLAG_ENV(TO(train.job.env)) },
	{ FLAG_AUTO(TO(train.job.adapts)) },
	{ FLAG_ALLOW_CHANGES(TO(train.allow_changes)) },
	{ FLAG_EMULATE(TO(train.job.emulate)) },
	{ FLAG_RUN_DIR(TO(train.run_dir)) },
	{ FLAG_LINKS(TO(train.job.links)) },
	{ FLAG_NOTIFY(TO(train.notify)) },
	{ FLAG_ALERT(TO(train.alert)) },
	{ FLAG_ALERT_AFTER(TO(train.alert_s)) },
	{ { "train", OPT_BOOL, TO(trains), "no",
	    "run the script after -- as `dstrain run` does; implied by a recipe, --set or "
	    "--env" } },
	{ { "after", OPT_TEXT, TO(after), "",
	    "start after these jobs succeed, such as 3 or 3,5-7; can be repeated" },
	  "JOBS",
	  .repeat = FLAG_JOINED },
	{ { "duration", OPT_SECONDS, TO(duration_s), "0s",
	    "estimated time on the job's minimum ranks; 0s: unknown", .min = 0, .max = 1e9 },
	  "TIME" },
	{ { "retries", OPT_COUNT, TO(retries), "0", "restart a failed job up to this many times",
	    .min = 0, .max = 1e6 },
	  "COUNT" },
	{ { "no-loans", OPT_BOOL, TO(no_loans), "no", "never run the job on loaned hosts" } },
	{ { "timeout", OPT_SECONDS, TO(timeout_s), "5m", "time that reclaim waits for the hosts" },
	  "TIME" },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item queue_examples[] = {
	{ "queue", "List the jobs" },
	{ "queue add recipe.yaml -H hosts.yaml --ranks 1..8", "Add an elastic training job" },
	{ "queue add --train -H hosts.yaml -- python train.py", "Add a PyTorch script" },
	{ "queue add --after 1 -- ./eval.sh", "Run a shell command after job 1 succeeds" },
	{ "queue pause 3", "Pause a job, then continue it" },
	{ "queue resume 3", NULL },
	{ "queue top 4", "Run job 4 next" },
	{ "queue rm 3 5-9", "Remove several jobs" },
	{ "queue policy aryl", "Schedule as Aryl does" },
	{ "queue lend inference.yaml", "Lend hosts to the queue, then take two back" },
	{ "queue reclaim 2", NULL },
	{ "queue serve", "Restart the queue, for example from cron" },
	{ 0 },
};

static const struct help_item queue_subcommands[] = {
	{ "add RECIPE", "validate and queue a training job; print its ID" },
	{ "add --train -- COMMAND_LINE", "queue a PyTorch script that runs in every slot" },
	{ "add -- COMMAND_LINE", "queue a shell command to run once on this machine" },
	{ "rm JOBS", "stop and remove jobs; run directories are kept" },
	{ "pause JOBS", "save a checkpoint and release the jobs' slots" },
	{ "resume JOBS", "queue paused or failed jobs again" },
	{ "top JOBS", "move jobs to the front of the queue" },
	{ "policy [NAME]", "show or set the scheduling policy, such as aryl" },
	{ "lend HOSTS", "let jobs use these hosts until they are reclaimed" },
	{ "reclaim N|HOSTS", "vacate N loaned hosts in all, or these; print their names" },
	{ "serve", "run the queue server; normally started automatically" },
	{ 0 },
};

const struct command queue_command = {
	.name = "queue",
	.operands = "[SUBCOMMAND ...]",
	.most = SIZE_MAX,
	.operand_kind = OPERAND_WORD,
	.words = words,
	.flags = queue_flag_table,
	.flags_size = sizeof(struct queue_flags),
	.summary = "Queue jobs that share the same hosts",
	.details = "With no subcommand, lists the jobs with their state, slot time used, remaining "
		   "time and expected end. The queue keeps running after you log out; after a "
		   "reboot, the next `dstrain queue` restarts it.\n"
		   "A job starts when enough slots are free and its --after jobs have succeeded. "
		   "With --ranks, it grows into free slots, and shrinks or pauses for jobs that "
		   "have used less slot time. JOBS are job IDs and ranges, such as 3 5-9.",
	.subcommands = queue_subcommands,
	.examples = queue_examples,
	.manual = "dstrain-queue",
	.publishes = true, /* jobs inherit the umask; the queue sets the modes of its own files */
	.run = queue_main,
};
