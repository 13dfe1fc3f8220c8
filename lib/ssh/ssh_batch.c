/* Runs commands on a host of the current batch job with srun or mpirun instead of SSH. */
#include "lib/ssh/ssh_batch.h"

#include <netdb.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/hosts/hosts.h"
#include "lib/hosts/slurm_gpus.h"
#include "lib/ssh/ssh_launcher.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/process.h"

extern char **environ;

enum {
	SIGNALLED = 128, /* exit status of both for a signal, less its number */
	SIGNALS = 64,
};

#define CANCEL_S 2.0 /* time to cancel a step */

struct ssh_batch {
	const struct host *host;
	enum host_client client;
	char *program;
	char *address; /* numeric; NULL: not known */
	atomic_flag begun;
	struct ssh_launcher *launcher;
};

struct step {
	struct process process; /* srun or mpirun */
	int in;			/* its end of stdin, to end that */
};

/* Resolves a name. Returns NULL if that fails or gives a loopback address. Caller frees. */
static char *address_of(const char *name)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct addrinfo *found = NULL;
	char text[64] = "";

	if (getaddrinfo(name, NULL, &hints, &found) != 0)
		return NULL;
	if (getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof(text), NULL, 0,
			NI_NUMERICHOST) != 0 ||
	    strncmp(text, "127.", 4) == 0 || strcmp(text, "::1") == 0)
		text[0] = '\0';
	freeaddrinfo(found);
	return text[0] ? xstrdup(text) : NULL;
}

/* Open MPI 5.0 repeats parts of the input whenever the program reads it too slowly. */
static int check_mpirun(char *program, double timeout_s, struct error *err)
{
	char flag[] = "--version";
	char *argv[] = { program, flag, NULL };
	SCOPED_BUF struct buf version = { 0 };

	if (child_run(argv, timeout_s, &version, IGNORE_ERROR) == 0 &&
	    strstr(buf_text(&version), "(Open MPI) 5.0."))
		return error_set(
			err,
			"'%s' is from Open MPI 5.0, which corrupts the input that it forwards; "
			"put the mpirun of Open MPI 4 first in PATH, or use SSH or srun",
			program);
	return 0;
}

int ssh_batch_open(struct ssh_batch **out, const struct host *host, enum host_client client,
		   struct error *err)
{
	struct ssh_batch batch = { .host = host, .client = client, .begun = ATOMIC_FLAG_INIT };
	const char *name = host_client_words[client];

	if (client == HOST_CLIENT_SRUN && !getenv("SLURM_JOB_ID"))
		return error_set(err, "cannot start workers with srun outside a Slurm job "
				      "(SLURM_JOB_ID is not set)");
	batch.program = path_find_program(name, getenv("PATH"));
	if (!batch.program)
		return error_set(err, "%s is not in PATH", name);
	if ((client == HOST_CLIENT_MPIRUN &&
	     check_mpirun(batch.program, host->connect_timeout_s, err) < 0) ||
	    ssh_launcher_open(&batch.launcher, err) < 0) {
		free(batch.program);
		return -1;
	}
	if (client == HOST_CLIENT_MPIRUN)
		batch.address = address_of(host->address);
	*out = xmalloc(sizeof(**out));
	**out = batch;
	return 0;
}

void ssh_batch_close(struct ssh_batch *batch)
{
	if (!batch)
		return;
	ssh_launcher_close(batch->launcher);
	free(batch->program);
	free(batch->address);
	free(batch);
}

static int step_wait(void *state, double deadline, struct process_status *status)
{
	struct step *step = state;

	if (!process_wait(&step->process, deadline, status))
		return 0;
	if (status->exited && status->code > SIGNALLED && status->code <= SIGNALLED + SIGNALS)
		*status = (struct process_status){ .signal = status->code - SIGNALLED };
	return 1;
}

/* Both end their step on SIGTERM; if they were killed, it would continue. */
static void step_kill(void *state, int signal)
{
	struct step *step = state;

	if (signal == SIGKILL)
		process_kill(&step->process, SIGTERM);
	else
		shutdown(step->in, SHUT_RD);
}

static void step_release(void *state)
{
	struct step *step = state;
	struct process_status status;

	if (step->process.ops) {
		step_kill(step, SIGKILL);
		process_wait(&step->process, clock_now() + CANCEL_S, &status);
		process_release(&step->process);
	}
	file_close(&step->in);
	free(step);
}

static const struct process_ops step_ops = {
	.wait = step_wait,
	.kill = step_kill,
	.release = step_release,
};

/* Unsets the job's variables, which srun would take as its own options: a step would then get only
 * one task's GPU, or be refused. */
static void add_unset(struct opt_texts *arguments)
{
	static const char *const kept[] = { "SLURM_JOB_ID=", "SLURM_CONF=",
					    "SLURM_WORKING_CLUSTER=" };

	for (char **variable = environ; *variable; variable++) {
		const char *text = *variable;
		bool unset = strncmp(text, "SLURM_", 6) == 0 || strncmp(text, "SRUN_", 5) == 0;

		for (size_t i = 0; i < ARRAY_SIZE(kept); i++)
			unset = unset && strncmp(text, kept[i], strlen(kept[i])) != 0;
		if (unset)
			words_add(arguments, "-u%.*s", (int)strcspn(text, "="), text);
	}
}

/* All steps share the job's resources on the host. Without --unbuffered, srun would forward output
 * line by line. */
static void add_srun(struct opt_texts *arguments, const struct ssh_batch *batch)
{
	static const char *const options[] = { "--quiet",    "--overlap",	  "--nodes=1",
					       "--ntasks=1", "--mem=0",		  "--cpu-bind=none",
					       "--mpi=none", "--export=ALL",	  "--unbuffered",
					       "--chdir=/",  "--job-name=dstrain" };
	uint64_t gpus = slurm_gpus_request(batch->host->name);

	add_unset(arguments);
	words_add(arguments, "%s", batch->program);
	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		words_add(arguments, "%s", options[i]);
	if (gpus)
		words_add(arguments, "%s=%llu", slurm_gpus_option(), (unsigned long long)gpus);
	words_add(arguments, "--nodelist=%s", batch->host->name);
}

/* By default, all of a user's mpirun processes on a host share a session directory, and one that
 * exits can remove it while another is starting. Open MPI creates and removes this one on every
 * host. It is not in TMPDIR, which may exist only on this machine. */
static int add_session_dir(struct opt_texts *arguments, struct error *err)
{
	const char *base = getenv("OMPI_MCA_orte_tmpdir_base");
	unsigned long long id;

	if (random_bytes(&id, sizeof(id), err) < 0)
		return -1;
	words_add(arguments, "OMPI_MCA_orte_top_session_dir=%s/ompi.dstrain.%016llx",
		  base && *base ? base : "/tmp", id);
	return 0;
}

/* Needs Open MPI's mpirun; see ssh_batch_explain. It adds remarks to the messages of a program that
 * fails; only the first step has them, as they also tell why it cannot reach a host. */
static int add_mpirun(struct opt_texts *arguments, struct ssh_batch *batch, struct error *err)
{
	static const char *const options[] = { "-n", "1", "-bind-to", "none", "-wdir", "/" };

	if (add_session_dir(arguments, err) < 0)
		return -1;
	if (atomic_flag_test_and_set(&batch->begun))
		words_add(arguments, "OMPI_MCA_orte_execute_quiet=1");
	words_add(arguments, "%s", batch->program);
	words_add_flag(arguments, "-host", batch->host->name);
	for (size_t i = 0; i < ARRAY_SIZE(options); i++)
		words_add(arguments, "%s", options[i]);
	return 0;
}

/* As with SSH, the shell starts in the home directory, and SSH_CONNECTION has the host's address.
 * srun provides the address in another way. */
static void add_command(struct opt_texts *arguments, const struct ssh_batch *batch,
			const char *command)
{
	words_add(arguments, "/bin/sh");
	words_add(arguments, "-c");
	if (batch->address)
		words_add(arguments, "export SSH_CONNECTION=\"- 0 %s 0\"; cd; exec /bin/sh \"$@\"",
			  batch->address);
	else
		words_add(arguments, "unset SSH_CONNECTION; cd; exec /bin/sh \"$@\"");
	words_add(arguments, "sh");
	words_add_flag(arguments, "-c", command);
}

/* MPICH's mpirun ends as soon as a program has not read 64 KiB of its input. */
void ssh_batch_explain(const struct ssh_batch *batch, const char *output, struct error *err)
{
	if (strstr(output, "[mpiexec@"))
		error_set(err,
			  "%s: '%s' is MPICH's launcher, which dstrain cannot use to transfer "
			  "files; put Open MPI's mpirun first in PATH",
			  batch->host->name, batch->program);
}

int ssh_batch_start(struct ssh_batch *batch, const char *command, struct process *out,
		    struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts arguments = { 0 };
	struct step *step = xcalloc(1, sizeof(*step));
	int theirs[3] = { -1, -1, -1 }, status = -1, prepared = 0;

	*out = (struct process){ -1, -1, -1, &step_ops, step };
	words_add(&arguments, "/usr/bin/env");
	if (batch->client == HOST_CLIENT_SRUN)
		add_srun(&arguments, batch);
	else
		prepared = add_mpirun(&arguments, batch, err);
	add_command(&arguments, batch, command);
	if (prepared == 0 && ssh_launcher_pair(&out->in, &theirs[0], err) == 0 &&
	    ssh_launcher_pair(&out->out, &theirs[1], err) == 0 &&
	    ssh_launcher_pair(&out->err, &theirs[2], err) == 0)
		status = ssh_launcher_start(batch->launcher, arguments.values, theirs,
					    &step->process, err);
	step->in = theirs[0];
	file_close(&theirs[1]);
	file_close(&theirs[2]);
	if (status < 0)
		process_release(out);
	return status;
}
