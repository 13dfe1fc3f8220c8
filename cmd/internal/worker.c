/* dstrain worker, orphan and adopt: processes that other commands start on hosts; not for users. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/internal/commands.h"
#include "lib/base/error.h"
#include "lib/system/divert.h"
#include "lib/system/log.h"
#include "runtime/agent/cache_lease.h"
#include "runtime/worker/orphan.h"
#include "runtime/worker/worker.h"

/* RUN SECONDS [outlives]; without them, the orchestrator's plan has the terms. */
static struct orphan_terms terms_of(const struct flags *flags)
{
	struct orphan_terms terms = { 0 };

	if (flags->operand_count > 0)
		sscanf(flags->operands[0], "%" SCNx64, &terms.run);
	if (flags->operand_count > 1)
		sscanf(flags->operands[1], "%lf", &terms.wait_s);
	terms.outlives = flags->operand_count > 2;
	return terms;
}

static void ignore_signals(void)
{
	signal(SIGPIPE, SIG_IGN);
	signal(SIGINT, SIG_IGN); /* the orchestrator handles the terminal's Ctrl-C */
}

static int worker(const struct flags *flags)
{
	struct orphan_terms terms = terms_of(flags);

	ignore_signals();
	cache_lease_take(getenv("DSTRAIN_RUN"));
	worker_main(STDIN_FILENO, divert_begin(), &terms, false);
}

static int orphan(const struct flags *flags)
{
	struct orphan_terms terms = terms_of(flags);
	int out = divert_begin();

	ignore_signals();
	cache_lease_take(getenv("DSTRAIN_RUN"));
	if (orphan_wait(&terms, IGNORE_ERROR) < 0) {
		cache_lease_end();
		return EXIT_FAILED;
	}
	worker_main(STDIN_FILENO, out, &terms, true);
}

static int adopt(const struct flags *flags)
{
	struct orphan_terms terms = terms_of(flags);
	struct error err;

	ignore_signals();
	if (orphan_adopt(terms.run, &err) == 0)
		return EXIT_DONE;
	log_info("%s", err.text);
	return EXIT_FAILED;
}

const struct command worker_command = {
	.name = "worker",
	.operands = "[RUN SECONDS [outlives]]",
	.most = 3,
	.summary = "Run a worker that is controlled through stdin and stdout",
	.run = worker,
};

const struct command orphan_command = {
	.name = "orphan",
	.operands = "RUN SECONDS [outlives]",
	.least = 2,
	.most = 3,
	.summary = "Keep a disconnected worker alive until its run is resumed",
	.run = orphan,
};

const struct command adopt_command = {
	.name = "adopt",
	.operands = "RUN",
	.least = 1,
	.most = 1,
	.summary = "Reconnect stdin and stdout to a disconnected worker",
	.run = adopt,
};
