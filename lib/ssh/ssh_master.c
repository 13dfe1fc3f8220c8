/* A multiplexed connection through the user's OpenSSH client, which supports what libssh2 does not:
 * certificates, security keys, Kerberos, proxy commands and newer features. */
#define _DEFAULT_SOURCE /* flock */
#include "lib/ssh/ssh_master.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/config/words.h"
#include "lib/hosts/hosts.h"
#include "lib/hosts/ssh_client.h"
#include "lib/ssh/ssh_launcher.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"
#include "lib/system/process.h"

enum {
	COMMANDS = 10,	  /* per connection; the default of sshd's MaxSessions */
	SSH_FAILED = 255, /* its exit status if not that of the command */
	SIGNALLED = 128,  /* a shell's exit status for a signal, less its number */
	SIGNALS = 64,
	STDERR_BYTES = 800,
};

#define LOOK_S 0.02 /* interval of looking whether ssh has logged in */
#define END_S  1.0  /* time for ssh to end, or for its end to be seen */

#define PLACE	"/tmp"
#define PREFIX	"dstrain-login-"
#define KIND	"login"
#define YOUNG_S 60 /* before that, its process may not have locked it yet */

static pthread_once_t once = PTHREAD_ONCE_INIT;

struct ssh_master {
	char *name; /* of the host */
	/* A private directory for the control socket and input files, with a path short enough for
	 * sockets. This process locks it, and may be killed before it can remove it. */
	char *directory;
	int directory_lock;
	char *socket; /* there, or the user's own */
	struct opt_texts arguments;
	struct process process;	  /* ssh itself; none if the connection is the user's */
	int said;		  /* stderr of the master */
	char words[STDERR_BYTES]; /* under lock until they are set: the first that came from there
				   */

	struct ssh_launcher *launcher;
	pthread_mutex_t lock;
	atomic_int owners; /* the connection and its commands */
	/* All under lock: */
	bool closing;
	int running;   /* commands that have not ended, as far as we know */
	bool lost;     /* the connection, with a command */
	bool separate; /* each command has a connection of its own */
};

/* A command that runs there. */
struct remote {
	struct ssh_master *master;
	struct process process;
	int in; /* a duplicate of its end of stdin, to end that */
	bool running;
};

static int open_directory(const char *path)
{
	return open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

/* Earlier releases wrote no mark, and only the control socket and the pinned host key. */
static void remove_directory(const char *path)
{
	static const char *const unmarked[] = { "s", "pin", NULL };

	if (owned_is_marked(path, KIND))
		owned_remove(path, KIND, NULL, IGNORE_ERROR);
	else
		owned_remove(path, NULL, unmarked, IGNORE_ERROR);
}

static void remove_if_left(const char *path)
{
	SCOPED(file_close) int fd = open_directory(path);
	struct stat about;

	if (fd >= 0 && fstat(fd, &about) == 0 && about.st_uid == geteuid() &&
	    (double)about.st_mtime + YOUNG_S < clock_wall() && flock(fd, LOCK_EX | LOCK_NB) == 0)
		remove_directory(path);
}

static void remove_left(void)
{
	SCOPED_DIR DIR *place = opendir(PLACE);
	struct dirent *entry;

	while (place && (entry = readdir(place))) {
		SCOPED_FREE char *path = path_join(PLACE, entry->d_name);

		if (strncmp(entry->d_name, PREFIX, strlen(PREFIX)) == 0)
			remove_if_left(path);
	}
}

/* The first call in a process also removes directories left behind by killed processes. */
static int make_directory(struct ssh_master *master, struct error *err)
{
	char path[] = PLACE "/" PREFIX "XXXXXX";

	pthread_once(&once, remove_left);
	if (!mkdtemp(path))
		return error_set(err, "cannot create a directory in '" PLACE "': %s",
				 strerror(errno));
	if (owned_create(path, KIND, err) < 0) {
		rmdir(path);
		return -1;
	}
	master->directory = xstrdup(path);
	master->directory_lock = open_directory(path);
	if (master->directory_lock >= 0)
		flock(master->directory_lock, LOCK_EX | LOCK_NB);
	return 0;
}

/* Starts ssh with the host's settings, `options`, and a command (may be NULL). */
static int start_ssh(struct ssh_master *master, const char *const *options, const char *command,
		     const int streams[3], struct process *out, struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts all = { 0 };

	words_add(&all, "%s", master->arguments.values[0]);
	for (; *options; options++)
		words_add(&all, "%s", *options);
	for (size_t i = 1; i < master->arguments.count; i++)
		words_add(&all, "%s", master->arguments.values[i]);
	words_add(&all, "-S%s", master->socket);
	words_add_flag(&all, "--", master->name);
	if (command)
		words_add(&all, "%s", command);
	return ssh_launcher_start(master->launcher, all.values, streams, out, err);
}

static bool ssh_master_lives(const struct ssh_master *master)
{
	struct sockaddr_un at = { .sun_family = AF_UNIX };
	SCOPED(file_close) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	snprintf(at.sun_path, sizeof(at.sun_path), "%s", master->socket);
	return connect(fd, (struct sockaddr *)&at, sizeof(at)) == 0 || errno == EAGAIN;
}

/* Some servers accept one command and hang up after it, such as TinySSH. */
static bool ended_with_its_command(struct ssh_master *master)
{
	return !master->running && !master->lost && !master->closing;
}

bool ssh_master_serves(struct ssh_master *master)
{
	bool lives = ssh_master_lives(master), separate;

	pthread_mutex_lock(&master->lock);
	if (!lives && !master->separate && ended_with_its_command(master)) {
		master->separate = true;
		log_debug("%s: the server closes the connection after each command; using one "
			  "connection per command",
			  master->name);
	}
	separate = master->separate;
	pthread_mutex_unlock(&master->lock);
	return lives || separate;
}

/* Adds a line of ssh, without the frame that it draws around a warning. */
static void quote_line(char *out, size_t size, const char *line)
{
	size_t used = strlen(out), length;

	line += strspn(line, "@ \t");
	length = strlen(line);
	while (length && strchr("@ \t", line[length - 1]))
		length--;
	if (length)
		snprintf(out + used, size - used, "%s%.*s", used ? "; " : "", (int)length, line);
}

/* Returns the first lines of ssh's stderr as one line; "" if there are none. */
static const char *quote_ssh(struct ssh_master *master)
{
	char text[4 * STDERR_BYTES], *rest = NULL;
	ssize_t got;

	pthread_mutex_lock(&master->lock);
	got = master->words[0] || master->said < 0 ? 0 : read(master->said, text, sizeof(text) - 1);
	text[got > 0 ? got : 0] = '\0';
	for (char *line = strtok_r(text, "\r\n", &rest); line; line = strtok_r(NULL, "\r\n", &rest))
		quote_line(master->words, sizeof(master->words), line);
	utf8_mask_controls(master->words);
	pthread_mutex_unlock(&master->lock);
	return master->words;
}

static const char *or_else(const char *text, const char *other)
{
	return text[0] ? text : other;
}

static void master_drop(struct ssh_master *master)
{
	if (--master->owners > 0)
		return;
	if (master->directory)
		remove_directory(master->directory);
	file_close(&master->directory_lock);
	file_close(&master->said);
	opt_texts_release(&master->arguments);
	pthread_mutex_destroy(&master->lock);
	free(master->directory);
	free(master->name);
	free(master->socket);
	free(master);
}

void ssh_master_close(struct ssh_master *master)
{
	struct process_status status;

	if (!master)
		return;
	if (master->process.ops) {
		process_kill(&master->process, SIGTERM);
		process_wait(&master->process, clock_now() + END_S, &status);
		process_release(&master->process);
	}
	pthread_mutex_lock(&master->lock);
	master->closing = true;
	pthread_mutex_unlock(&master->lock);
	ssh_launcher_close(master->launcher);
	master_drop(master);
}

/* Uses the user's existing master connection, which may have needed a password. */
static bool use_shared(struct ssh_master *master, const struct host *host)
{
	if (!host->control_path || !file_exists(host->control_path))
		return false;
	free(master->socket);
	master->socket = xstrdup(host->control_path);
	return ssh_master_lives(master);
}

/* Waits for the control socket, which ssh creates once it has logged in. */
static int await_login(struct ssh_master *master, const struct host *host, struct ssh_wait until,
		       struct error *err)
{
	struct process_status status;

	while (!file_exists(master->socket)) {
		if (ssh_is_stopped(until))
			return error_set(err, "interrupted");
		if (process_wait(&master->process, clock_now() + LOOK_S, &status))
			return error_as(
				err, quote_ssh(master)[0] ? ERROR_OWN : ERROR_DROPPED, "%s",
				or_else(quote_ssh(master), "connection closed before login"));
		if (clock_now() >= until.deadline)
			return error_set(
				err, "login to %s port %u timed out after %g s; %s", host->address,
				(unsigned)host->port, host->connect_timeout_s,
				or_else(quote_ssh(master),
					"check that the host is up and not blocked by a firewall"));
	}
	return 0;
}

static int log_in_once(struct ssh_master *master, const struct host *host, struct ssh_wait until,
		       struct error *err)
{
	static const char *const options[] = { "-N", "-oControlMaster=yes", NULL };
	int nowhere = open("/dev/null", O_RDWR | O_CLOEXEC), theirs = -1;
	int status = ssh_launcher_pair(&master->said, &theirs, err);

	if (status == 0)
		status = start_ssh(master, options, NULL, (int[]){ nowhere, nowhere, theirs },
				   &master->process, err);
	file_close(&nowhere);
	file_close(&theirs);
	return status < 0 ? -1 : await_login(master, host, until, err);
}

/* True if the server closed the connection before the key exchange. Newer versions of ssh log that
 * below LogLevel ERROR, and so exit silently. If a jump host refuses the login, ssh prints the same
 * line, but after the real reason. */
static bool master_is_dropped(const struct ssh_master *master, const struct error *err)
{
	static const char words[] = "kex_exchange_identification";

	return strncmp(master->words, words, strlen(words)) == 0 || err->kind == ERROR_DROPPED;
}

/* Retries while the server drops connections; see ssh_pause. */
static int log_in(struct ssh_master *master, const struct host *host, struct ssh_wait until,
		  struct error *err)
{
	if (use_shared(master, host))
		return 0;
	free(master->socket);
	master->socket = path_join(master->directory, "s");
	for (int tries = 0; log_in_once(master, host, until, err) < 0; tries++) {
		if (!master_is_dropped(master, err) || !ssh_pause(tries, until))
			return -1;
		process_release(&master->process);
		file_close(&master->said);
		master->words[0] = '\0';
	}
	return 0;
}

int ssh_master_open(struct ssh_master **out, const struct host *host, struct ssh_wait until,
		    struct error *err)
{
	struct ssh_master *master;
	SCOPED_FREE char *program = ssh_client_path();

	if (!program)
		return error_set(err, "cannot run ssh: the OpenSSH client is not installed, or the "
				      "current user is missing from /etc/passwd");
	master = xcalloc(1, sizeof(*master));
	master->name = xstrdup(host->name);
	master->said = master->directory_lock = -1;
	master->owners = 1;
	pthread_mutex_init(&master->lock, NULL);
	words_add(&master->arguments, "%s", program);
	if (make_directory(master, err) < 0 ||
	    ssh_arguments_host(&master->arguments, host, master->directory, err) < 0 ||
	    ssh_launcher_open(&master->launcher, err) < 0 || log_in(master, host, until, err) < 0) {
		ssh_master_close(master);
		return -1;
	}
	*out = master;
	return 0;
}

/* True if the connection is lost. Waits briefly, because the master may exit after its commands. */
static bool is_lost(const struct ssh_master *master)
{
	double deadline = clock_now() + END_S;

	while (ssh_master_lives(master))
		if (clock_now() >= deadline)
			return false;
		else
			poll(NULL, 0, (int)(LOOK_S * 1e3));
	return true;
}

/* True if the command needs a connection of its own. */
static bool note_start(struct remote *remote)
{
	bool separate;

	remote->running = true;
	pthread_mutex_lock(&remote->master->lock);
	remote->master->running++;
	separate = remote->master->separate;
	pthread_mutex_unlock(&remote->master->lock);
	return separate;
}

static void note_end(struct remote *remote, bool lost)
{
	pthread_mutex_lock(&remote->master->lock);
	remote->master->running -= remote->running;
	remote->master->lost |= lost;
	pthread_mutex_unlock(&remote->master->lock);
	remote->running = false;
}

/* Distinguishes the command's exit status from a failure of ssh. */
static int remote_wait(void *state, double deadline, struct process_status *status)
{
	struct remote *remote = state;
	bool closed, lost;

	if (!process_wait(&remote->process, deadline, status))
		return 0;
	pthread_mutex_lock(&remote->master->lock);
	closed = remote->master->closing;
	pthread_mutex_unlock(&remote->master->lock);
	lost = status->exited && status->code == SSH_FAILED && is_lost(remote->master);
	note_end(remote, lost);
	if (closed && !status->exited)
		snprintf(status->reason, sizeof(status->reason), "connection to '%s' closed",
			 remote->master->name);
	else if (lost) {
		*status = (struct process_status){ 0 };
		snprintf(status->reason, sizeof(status->reason), "connection to '%s' lost: %.160s",
			 remote->master->name, or_else(quote_ssh(remote->master), "ssh exited"));
	} else if (status->exited && status->code > SIGNALLED &&
		   status->code <= SIGNALLED + SIGNALS) {
		*status = (struct process_status){ .signal = status->code - SIGNALLED };
	}
	return 1;
}

static void remote_kill(void *state, int signal)
{
	struct remote *remote = state;

	if (signal == SIGKILL)
		process_kill(&remote->process, SIGKILL);
	else
		shutdown(remote->in, SHUT_RD); /* it still gets what is on the way */
}

static void remote_release(void *state)
{
	struct remote *remote = state;
	struct process_status ignored;

	if (remote->running && remote->process.ops)
		remote_wait(remote, clock_now(), &ignored); /* notes a connection that was lost */
	process_release(&remote->process);
	note_end(remote, false);
	file_close(&remote->in);
	master_drop(remote->master);
	free(remote);
}

static const struct process_ops remote_ops = {
	.wait = remote_wait,
	.kill = remote_kill,
	.release = remote_release,
};

/* ssh does not report that a signal killed a command, but a shell's exit status does. The shell's
 * own message is discarded, and it survives SIGTERM to its process group. */
static char *wrap(const char *command)
{
	return xasprintf("exec /bin/sh -c 'trap : TERM; exec 3>&2 2>/dev/null; "
			 "(exec /bin/sh -c \"$0\" 2>&3 3>&-); exit $?' '%s'",
			 command);
}

int ssh_master_start(struct ssh_master *master, const char *command, struct process *out,
		     bool *refused, struct error *err)
{
	/* Keep ssh's messages about extra connections out of the command's stderr, unless the
	 * command has its own connection, whose failure can be reported nowhere else. */
	static const char *const options[] = { "-oLogLevel=FATAL", "-T", "-oControlMaster=no",
					       NULL };
	struct remote *remote = xcalloc(1, sizeof(*remote));
	SCOPED_FREE char *wrapped = wrap(command);
	int theirs[3] = { -1, -1, -1 }, status = -1;

	*out = (struct process){ -1, -1, -1, &remote_ops, remote };
	remote->master = master;
	remote->in = -1;
	pthread_mutex_lock(&master->lock);
	*refused = master->owners++ > COMMANDS && !master->separate;
	pthread_mutex_unlock(&master->lock);
	if (*refused)
		error_set(err, "too many concurrent SSH commands; the limit is %d", COMMANDS);
	else if (!ssh_master_serves(master))
		error_set(err, "connection lost: %s", or_else(quote_ssh(master), "ssh exited"));
	else if (ssh_launcher_pair(&out->in, &theirs[0], err) == 0 &&
		 ssh_launcher_pair(&out->out, &theirs[1], err) == 0 &&
		 ssh_launcher_pair(&out->err, &theirs[2], err) == 0)
		status = start_ssh(master, options + note_start(remote), wrapped, theirs,
				   &remote->process, err);
	remote->in = theirs[0];
	file_close(&theirs[1]);
	file_close(&theirs[2]);
	if (status < 0)
		process_release(out);
	return status;
}
