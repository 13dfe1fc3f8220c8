/* dstrain resize: changes the hosts of an active run. */
#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/unattended/recover.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/runs.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define ANSWER_S 10.0 /* it reads the SSH configuration, too */

struct resize_flags {
	struct flags common;
	char *hosts, *ranks;
};

/* Returns the run's status after the request; NULL: err has the reason. Caller frees. */
static struct json *ask_to_resize(const struct run *run, const struct resize_flags *flags,
				  struct error *err)
{
	SCOPED_JSON struct json *question = control_client_request("resize"), *answer = NULL;
	struct control_client client;

	if (flags->hosts) { /* the run has another working directory */
		SCOPED_FREE char *path = path_absolute(flags->hosts);

		json_add_text(question, "hosts", file_exists(flags->hosts) ? path : flags->hosts);
	}
	if (flags->ranks)
		json_add_text(question, "ranks", flags->ranks);
	if (run_request(run, question, &client, err) == 0) {
		if (control_client_next(&client, clock_now() + ANSWER_S, &answer, err) <= 0)
			error_set(err, "its orchestrator is not responding");
		control_client_close(&client);
	}
	if (json_has_text(answer, "kind", "error")) {
		error_set(err, "%s", json_get_text(answer, "text"));
		return NULL;
	}
	return TAKE(answer);
}

static int resize(const struct flags *common)
{
	const struct resize_flags *flags = FLAGS_AS(common, struct resize_flags);
	SCOPED_JSON struct json *answer = NULL;
	SCOPED(run_release) struct run run = { 0 };
	struct error err;

	if (!flags->hosts && !flags->ranks)
		return output_misuse("resize needs --hosts, --ranks or both");
	if (recover_find(&run, flags->common.operands[0], &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (!run.live) {
		log_error("'%s' is not running; to continue it on other hosts: dstrain resume %s "
			  "--hosts ...",
			  run.dir, shell_path(run.dir).text);
	} else if (!(answer = ask_to_resize(&run, flags, &err))) {
		log_error("cannot resize '%s': %s", run.dir, err.text);
	} else {
		if (flags->common.json)
			output_json(answer);
		log_info("resize requested; it takes effect when the hosts are ready; see: dstrain "
			 "status %s",
			 shell_path(run.dir).text);
	}
	return answer ? EXIT_DONE : EXIT_FAILED;
}

#define TO(field) offsetof(struct resize_flags, field)

static const struct flag resize_flag_table[] = {
	{ FLAG_HOSTS(TO(hosts)) },
	{ FLAG_RANKS(TO(ranks)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item resize_examples[] = {
	{ "resize runs/iris -H node1:4,node2:4,node3:4", "Add node3 to a run on node1 and node2" },
	{ "resize runs/iris --ranks 1..4", "Use at most four ranks" },
	{ 0 },
};

const struct command resize_command = {
	.name = "resize",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = resize_flag_table,
	.flags_size = sizeof(struct resize_flags),
	.summary = "Add or remove hosts while a run is training",
	.details = "RUN must have been started or resumed with --ranks. --hosts replaces the run's "
		   "host list; in an inline list, hosts that the run already uses keep their "
		   "settings. Training continues while new hosts are prepared.",
	.examples = resize_examples,
	.manual = "dstrain-control",
	.run = resize,
};
