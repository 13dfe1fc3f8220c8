/* dstrain queue add: checks a job, and adds it with all that it needs to start later. */
#include "cmd/queue/subcommands.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "cmd/queue/serve.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_load_model.h"
#include "cmd/recipe/variables.h"
#include "cmd/train/elastic/elastic.h"
#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/train/state/train.h"
#include "cmd/train/train_setup.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/config/variable.h"
#include "lib/elastic/members.h"
#include "lib/hosts/hosts.h"
#include "lib/queue/job_ids.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/process_limits.h"
#include "lib/queue/spawn.h"
#include "lib/rundir/rundir.h"
#include "lib/ssh/ssh.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { RECIPE, SNAPSHOT, ALL_HOSTS, ENVIRONMENT, LIMITS, FILES };
enum { NAME = 24 }; /* longest argument shown in a command's name */

extern char **environ;

struct adding {
	const struct queue_flags *flags;
	const char *name; /* NULL: the recipe's; otherwise the run directory may exist */
	struct json *facts;
	struct members range;	    /* of ranks */
	size_t limit;		    /* its maximum as given, which may exceed the slots */
	struct opt_texts variables; /* of the run, as "NAME=value" */
	struct queue_file files[FILES];
};

const char *queue_allowed_gpus(const struct host *host, const struct opt_texts *variables)
{
	static const char variable[] = "CUDA_VISIBLE_DEVICES=";
	size_t in_run = variable_find(variables->values, variables->count, variable);
	size_t in_host = variable_find(host->env, host->env_count, variable);

	if (host->gpus)
		return host->gpus;
	if (in_run < variables->count)
		return variables->values[in_run] + strlen(variable);
	if (in_host < host->env_count)
		return host->env[in_host] + strlen(variable);
	return host->local ? getenv("CUDA_VISIBLE_DEVICES") : NULL;
}

static void add_hosts(struct adding *adding, const struct hosts *hosts)
{
	struct json *list = json_add_array(adding->facts, "hosts");

	for (size_t i = 0; i < hosts->count; i++) {
		const struct host *host = &hosts->entries[i];
		const char *gpus = queue_allowed_gpus(host, &adding->variables);
		struct json *json = json_add_object(list, NULL);
		SCOPED_FREE char *machine = queue_machine_name(host);

		json_add_text(json, "name", host->name);
		json_add_text(json, "machine", machine);
		json_add_count(json, "slots", host->slots);
		if (gpus)
			json_add_text(json, "gpus", gpus);
	}
	json_add_count(adding->facts, "least", adding->range.least);
	json_add_count(adding->facts, "most", adding->range.most);
	hosts_print(hosts, &adding->files[ALL_HOSTS].content);
}

/* The job gets the program, environment, limits and directory of this command, whoever starts it.
 */
static void add_place(struct adding *adding)
{
	struct buf *environment = &adding->files[ENVIRONMENT].content;
	SCOPED_FREE char *here = path_absolute(".");
	char *end = strrchr(here, '/');
	SCOPED_FREE char *program = spawn_own_path();
	SCOPED_JSON struct json *limits = process_limits_of(0);

	json_print(limits, 0, &adding->files[LIMITS].content);
	if (program)
		json_add_text(adding->facts, "program", program);
	for (char **variable = environ; *variable; variable++)
		buf_add(environment, *variable, strlen(*variable) + 1);
	if (end && end > here && strcmp(end, "/.") == 0)
		*end = '\0';
	json_add_text(adding->facts, "directory", here);
	if (adding->flags->train.notify)
		json_add_text(adding->facts, "notify", adding->flags->train.notify);
}

/* Adds --run-dir. It must be free, except for a sweep, which resumes its earlier runs. */
static int add_run_dir(struct adding *adding, struct job_queue *queue, struct error *err)
{
	const char *run_dir = adding->flags->train.run_dir;
	SCOPED_FREE char *path = NULL;

	json_add_bool(adding->facts, "new_run", !adding->name);
	if (!run_dir)
		return 0;
	path = path_absolute(run_dir);
	json_add_text(adding->facts, "run_dir", path);
	if ((!adding->name && rundir_check_free(run_dir, err) < 0) ||
	    job_queue_read(queue, err) < 0)
		return -1;
	for (size_t i = 0; !adding->name && i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];

		if (json_has_text(job->facts, "run_dir", path) && !queue_job_is_over(job))
			return error_set(err,
					 "'%s' is the run directory of job %u; choose another "
					 "directory",
					 run_dir, job->id);
	}
	return 0;
}

/* A job would return to its own hosts after a reclaim. */
static int check_loans(const struct json *hosts, struct job_queue *queue, struct error *err)
{
	for (size_t i = 0; i < json_size(hosts); i++) {
		const char *machine = json_get_text(json_at(hosts, i), "machine");

		if (strcmp(machine, "local") != 0 && job_queue_read(queue, err) >= 0 &&
		    queue_loan_of(queue, machine))
			return error_set(err,
					 "host '%s' is on loan, and the queue assigns it to jobs "
					 "itself; remove it from --hosts",
					 json_get_text(json_at(hosts, i), "name"));
	}
	return 0;
}

/* Adds --after, --retries and --duration. */
static int add_chain(struct adding *adding, struct job_queue *queue, struct error *err)
{
	const struct queue_flags *flags = adding->flags;
	SCOPED(job_ids_release) struct job_ids ids = { 0 };
	struct json *after;

	if (flags->duration_s > 0)
		json_add_real(adding->facts, "duration_s", flags->duration_s);
	if (flags->retries)
		json_add_count(adding->facts, "retries", flags->retries);
	if (!flags->after)
		return 0;
	if (job_queue_read(queue, err) < 0)
		return -1;
	if (job_ids_parse(&ids, queue, flags->after, err) < 0)
		return error_prefix(err, "--after");
	after = json_add_array(adding->facts, "after");
	for (size_t i = 0; i < ids.count; i++) {
		const struct queue_job *other = job_queue_find(queue, ids.entries[i].id);

		if (other->state == QUEUE_FAILED || other->blocker)
			log_warn("--after: job %u has failed, or depends on a failed or removed "
				 "job; the new job will not start until job %u succeeds",
				 other->id, other->id);
		json_add_count(after, NULL, other->id);
	}
	return 0;
}

/* Reads the hosts, once, as they may come from a pipe, and the range of ranks. */
static int read_hosts(struct adding *adding, struct hosts *hosts, const char *fallback,
		      const char *links, struct error *err)
{
	const char *spec =
		adding->flags->train.job.hosts ? adding->flags->train.job.hosts : fallback;
	size_t slots;

	if (network_flags_hosts(hosts, spec, err) < 0)
		return -1;
	network_flags_keep_numbers(hosts, NULL, links);
	slots = hosts_slots(hosts);
	adding->range.least = adding->range.most = slots;
	if (adding->flags->train.job.ranks &&
	    members_parse(&adding->range, adding->flags->train.job.ranks, err) < 0)
		return -1;
	if (adding->range.least > slots)
		return error_set(err,
				 "--ranks requires at least %zu ranks, but the hosts have only %zu",
				 adding->range.least, slots);
	adding->limit = adding->range.most;
	if (adding->range.most > slots)
		adding->range.most = slots;
	add_hosts(adding, hosts);
	ssh_warn_forwarded(hosts);
	return 0;
}

static void add_time(struct json *facts, const char *name, double seconds)
{
	if (seconds > 0)
		json_add_text(facts, name, units_format("%gs", seconds).text);
}

/* Runs on hosts have --ranks in any case, so that they can move, and wait for a lost one. Commands
 * have it only on request, as each change starts them again. */
static void add_run(struct adding *adding, const struct train *train)
{
	const struct job_load *load = train->load;
	SCOPED_FREE char *links = path_absolute(load->job.plan.links);
	bool emulated = load->job.params.emulate != NULL;
	bool elastic = !emulated &&
		       (adding->flags->train.job.ranks ||
			(hosts_remote(&train->hosts) && job_kind(&load->job)->has_checkpoints));
	/* A file of links lacks the loaned hosts, and a sweep compares runs on the given hosts. */
	bool borrows = !adding->flags->no_loans && !emulated && !job_data_on_hosts(&load->job) &&
		       !network_is_file(load->job.plan.links) && !adding->name;

	if (borrows)
		json_add_count(adding->facts, "most_with_loans", adding->limit);
	json_add_text(adding->facts, "name", adding->name ? adding->name : load->job.params.name);
	json_add_text(adding->facts, "recipe",
		      load->path ? adding->flags->train.common.operands[1] : load->command);
	json_add_bool(adding->facts, "emulated", emulated);
	json_add_bool(adding->facts, "elastic", elastic);
	if (load->steps || load->job.params.steps)
		json_add_count(adding->facts, "steps",
			       load->job.params.steps ? load->job.params.steps : load->steps);
	if (elastic)
		json_add_text(adding->facts, "ranks",
			      units_format("%zu..%zu", adding->range.least,
					   borrows ? adding->limit : adding->range.most)
				      .text);
	if (network_is_file(load->job.plan.links))
		json_add_text(adding->facts, "links", links);
	add_time(adding->facts, "patience", adding->flags->train.patience_s);
	add_time(adding->facts, "orphans", adding->flags->train.orphans_s);
	add_time(adding->facts, "alert_after", adding->flags->train.alert_s);
	json_add_text(adding->facts, "alert", adding->flags->train.alert);
	if (adding->flags->train.allow_changes) /* of a sweep */
		json_add_bool(adding->facts, "allow_changes", true);
	settings_print(&load->resolved, &adding->files[RECIPE].content);
}

/* Checks the hosts as `dstrain run` does. */
static int check_hosts(struct train *train, const struct members *range, struct error *err)
{
	if (job_data_on_hosts(&train->load->job) && range->least < hosts_slots(&train->hosts))
		return error_set(err, "--ranks would let the queue leave out hosts and their data "
				      "(data.where: hosts); remove --ranks, or use `dstrain run`");
	if (train->flags->job.ranks)
		return elastic_open(train, err);
	if (train->flags->orphans_s > 0)
		return error_set(err, "--orphans requires an elastic run; add --ranks 1..%zu",
				 hosts_slots(&train->hosts));
	return job_load_fits(train->load, hosts_slots(&train->hosts), err);
}

/* The model cannot be checked against data files that an earlier job may still replace. */
static bool has_deferred_data(const struct job_load *load)
{
	return load->deferred && settings_has(&load->given, "data.train");
}

static int add_snapshot(struct adding *adding, const struct job *job)
{
	SCOPED(code_source_release) struct code_source source = train_snapshot_source(job);
	struct error err;
	int status = train_snapshot_pack(&source, &adding->files[SNAPSHOT].content, &err);

	return status < 0 ? output_failure(EXIT_FAILED, &err) : EXIT_DONE;
}

/* Checks the recipe with its hosts. Returns an exit status. */
static int take_recipe(struct adding *adding)
{
	struct job_load load = { .allocated = true, .deferred = adding->flags->after != NULL };
	struct train train = { .flags = &adding->flags->train, .load = &load };
	struct flags line = adding->flags->train.common;
	int status = EXIT_USAGE;
	struct error err;

	line.operands++; /* after "add" */
	line.operand_count--;
	line.plain_count -= line.plain_count > 0;
	if (job_load_operands(&load, &line, &adding->flags->train.job) == 0) {
		if (variables_resolve(&adding->variables, &load, &err) < 0 ||
		    read_hosts(adding, &train.hosts, load.job.params.hosts, load.job.plan.links,
			       &err) < 0 ||
		    check_hosts(&train, &adding->range, &err) < 0)
			output_failure(EXIT_USAGE, &err);
		else if (has_deferred_data(&load) || job_load_has_model(&load, adding->range.most))
			status = EXIT_DONE;
	}
	if (status == EXIT_DONE)
		status = add_snapshot(adding, &load.job);
	if (status == EXIT_DONE)
		add_run(adding, &train);
	job_load_report(&load);
	train_release(&train);
	job_load_release(&load);
	return status;
}

/* True if the job is a run. A command without a recipe is one only with a flag that needs a run. */
static bool adds_run(const struct queue_flags *flags)
{
	const struct train_flags *train = &flags->train;

	return train->common.plain_count > 1 || flags->trains || train->job.set.count ||
	       train->job.env.count || train->job.adapts || train->run_dir || train->job.emulate ||
	       train->job.links || train->patience_s > 0 || train->orphans_s > 0 || train->alert;
}

/* Refuses a program that would fail when its job starts. */
static int check_program(const char *program, struct error *err)
{
	SCOPED_FREE char *path = strchr(program, '/') ? xstrdup(program)
						      : path_find_program(program, getenv("PATH"));

	if (path && access(path, X_OK) < 0)
		return error_set(err, "cannot run '%s': %s", path, strerror(errno));
	if (!path && file_exists(program))
		return error_set(
			err, "program '%s' not found in PATH; to run the local file, use './%s'",
			program, program);
	if (!path)
		return error_set(err, "program '%s' not found in PATH", program);
	return 0;
}

/* "eval.sh", or "python3 train.py". Caller frees. */
static char *name_command(const char *program, const char *next)
{
	program = path_base(program);
	return *next && *next != '-' && strlen(next) < NAME && !strpbrk(next, "\n\t")
		       ? xasprintf("%s %s", program, next)
		       : xstrdup(program);
}

static int take_command(struct adding *adding)
{
	const struct flags *line = &adding->flags->train.common;
	size_t program = 1; /* after "add" and leading assignments */
	struct json *words = json_array_new();
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	struct error err;
	SCOPED_FREE char *name = NULL;

	while (program + 1 < line->operand_count && variable_is_assignment(line->operands[program]))
		program++;
	if (program > 1)
		json_add_text(words, NULL, "env");
	for (size_t i = 1; i < line->operand_count; i++)
		json_add_text(words, NULL, line->operands[i]);
	name = name_command(line->operands[program],
			    program + 1 < line->operand_count ? line->operands[program + 1] : "");
	json_add_text(adding->facts, "name", name);
	json_add(adding->facts, "command", words);
	if (check_program(line->operands[program], &err) < 0 ||
	    read_hosts(adding, &hosts, "local:1", NULL, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (hosts_slots(&hosts) > 1)
		log_info("the shell command will run once, on this machine; to run a PyTorch "
			 "script in every slot, add --train");
	return EXIT_DONE;
}

/* Adds a word for sh in a line for cron, where '%' would end the line. */
static void add_escaped(struct buf *line, const char *word)
{
	for (; *word; word++)
		buf_addf(line, "%s%c", strchr(" \t\\\"'`$&;|<>()*?[]#~!{}%", *word) ? "\\" : "",
			 *word);
}

/* Explains how cron can restart the queue after a reboot. */
static void log_reboot_advice(const struct job_queue *queue)
{
	const char *state = getenv("XDG_STATE_HOME");
	SCOPED_BUF struct buf line = { 0 };
	SCOPED_FREE char *program = server_is_active(queue) ? NULL : spawn_own_path();

	if (!program)
		return;
	if (state) {
		buf_addf(&line, "XDG_STATE_HOME=");
		add_escaped(&line, state);
		buf_addf(&line, " ");
	}
	add_escaped(&line, program);
	log_info("after a reboot, the queue restarts with the next `dstrain queue` command; to "
		 "restart it at boot, add this line with `crontab -e`: @reboot %s queue serve",
		 buf_text(&line));
}

int queue_add_run(struct job_queue *queue, const struct queue_flags *flags, const char *name,
		  unsigned *id)
{
	struct adding adding = {
		.flags = flags,
		.name = name,
		.facts = journal_event("add", 0),
		.files = { { .name = "recipe.yaml" },
			   { .name = "snapshot" },
			   { .name = "all-hosts.yaml" },
			   { .name = "environment" },
			   { .name = PROCESS_LIMITS_FILE } },
	};
	bool command = !adds_run(flags);
	struct error err;
	int status;

	if (add_chain(&adding, queue, &err) < 0)
		status = output_failure(EXIT_USAGE, &err);
	else
		status = command ? take_command(&adding) : take_recipe(&adding);
	if (status == EXIT_DONE) {
		add_place(&adding);
		if (check_loans(json_get(adding.facts, "hosts"), queue, &err) < 0 ||
		    (!command && add_run_dir(&adding, queue, &err) < 0))
			status = output_failure(EXIT_USAGE, &err);
		else if (!queue_serve_policy(queue, &err) ||
			 server_retire(queue, flags->after || flags->retries, &err) < 0 ||
			 job_queue_add(queue, adding.facts, adding.files, FILES, id, &err) < 0)
			status = output_failure(EXIT_FAILED, &err);
	}
	for (size_t i = 0; i < FILES; i++)
		buf_release(&adding.files[i].content);
	opt_texts_release(&adding.variables);
	json_free(adding.facts);
	return status;
}

/* Explains how to add a file that is a program, not a recipe. */
static void suggest_command(const char *file)
{
	const char *before = NULL;

	if (access(file, X_OK) == 0)
		before = strchr(file, '/') ? "" : "./";
	else if (path_has_suffix(file, ".py"))
		before = "python3 ";
	else if (path_has_suffix(file, ".sh"))
		before = "sh ";
	if (before)
		log_info("to queue a program instead of a recipe, run: dstrain queue add -- %s%s",
			 before, shell_path(file).text);
}

int queue_add_job(struct job_queue *queue, const struct queue_flags *flags)
{
	unsigned id;
	int status = queue_add_run(queue, flags, NULL, &id);

	if (status == EXIT_USAGE && flags->train.common.plain_count > 1)
		suggest_command(flags->train.common.operands[1]);
	if (status != EXIT_DONE)
		return status;
	if (flags->train.common.json) {
		SCOPED_JSON struct json *json = json_object_new();

		json_add_count(json, "job", id);
		output_json(json);
	} else {
		printf("%u\n", id);
	}
	log_info("job %u is queued and keeps running if you log out; check it with: dstrain queue",
		 id);
	if (!adds_run(flags)) {
		SCOPED_FREE char *path = job_queue_file(queue, id, "log");

		log_info("output will be written to %s", path);
	}
	log_reboot_advice(queue);
	return EXIT_DONE;
}
