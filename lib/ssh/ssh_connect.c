/* Chooses the client for a host: libssh2, OpenSSH, srun or mpirun. */
#include <stdatomic.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/hosts/allocation.h"
#include "lib/hosts/hosts_load.h"
#include "lib/hosts/slurm_gpus.h"
#include "lib/hosts/ssh_client.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_batch.h"
#include "lib/ssh/ssh_master.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { KEY_BYTES = 1 << 20 };

#define FRESH_S 2.0 /* hosts that were just loaded are not resolved again, one by one */

static atomic_flag srun_logged = ATOMIC_FLAG_INIT;

static int connect_openssh(struct ssh **out, const struct host *host, struct ssh_wait until,
			   const char *reason, struct error *err)
{
	struct ssh *ssh;

	if (!ssh_client_exists())
		return error_set(
			err,
			"%s: %s; this requires the OpenSSH client (ssh), which is not installed",
			host->name, reason);
	log_debug("%s: connecting with the OpenSSH client: %s", host->name, reason);
	ssh = ssh_new(host, until);
	if (ssh_master_open(&ssh->master, host, until, err) < 0) {
		ssh_close(ssh);
		return error_prefix(err, "%s", host->name);
	}
	*out = ssh;
	return 0;
}

static int connect_batch(struct ssh **out, const struct host *host, enum host_client client,
			 struct ssh_wait until, struct error *err)
{
	struct ssh *ssh = ssh_new(host, until);

	if (ssh_batch_open(&ssh->batch, host, client, err) < 0) {
		ssh_close(ssh);
		return error_prefix(err, "%s", host->name);
	}
	*out = ssh;
	return 0;
}

/* Falls back to srun after SSH has failed. True if that succeeds for a host of our Slurm job. */
static bool use_srun(struct ssh **out, const struct host *host, struct ssh_wait until,
		     const struct error *failure)
{
	if (host->client != HOST_CLIENT_AUTO || ssh_is_stopped(until) ||
	    !allocation_slots(host->name) ||
	    connect_batch(out, host, HOST_CLIENT_SRUN, until, IGNORE_ERROR) < 0)
		return false;
	log_debug("%s", failure->text);
	if (!atomic_flag_test_and_set(&srun_logged))
		log_info("cannot reach the hosts of this Slurm job over SSH; starting workers with "
			 "srun");
	return true;
}

/* Over SSH, workers would see the GPUs of other jobs too, unless the cluster prevents that. */
static bool prefer_srun(struct ssh **out, const struct host *host, struct ssh_wait until)
{
	struct error why;

	if (host->client != HOST_CLIENT_AUTO || !slurm_gpus_allocated(host->name))
		return false;
	if (connect_batch(out, host, HOST_CLIENT_SRUN, until, &why) == 0) {
		if (!atomic_flag_test_and_set(&srun_logged))
			log_info("starting workers with srun, which restricts them to the GPUs of "
				 "this Slurm job");
		return true;
	}
	log_warn("%s; over SSH, workers may use GPUs that belong to other Slurm jobs", why.text);
	return false;
}

/* True if the public half of a key file names a security key. */
static bool is_hardware(const char *identity)
{
	bool public = path_has_suffix(identity, ".pub");
	SCOPED_FREE char *path = xasprintf("%s%s", identity, public ? "" : ".pub");
	SCOPED_BUF struct buf text = { 0 };

	return file_exists(path) && file_read(&text, path, KEY_BYTES, IGNORE_ERROR) == 0 &&
	       strncmp(buf_text(&text), "sk-", 3) == 0;
}

/* The reason not to try libssh2 at all; NULL: there is none. */
static const char *openssh_reason(const struct host *host)
{
	if (host->client != HOST_CLIENT_AUTO)
		return host->client == HOST_CLIENT_OPENSSH ? "'ssh.client' is openssh" : NULL;
	return host->proxy_command ? "a proxy command is configured" : NULL;
}

/* The reason to prefer the OpenSSH client if it is installed; NULL: there is none. */
static const char *openssh_advantage(const struct host *host)
{
	if (host->client != HOST_CLIENT_AUTO)
		return NULL;
	if (host->bind_address)
		return "a bind address is configured";
	if (host->certificate_count)
		return "a certificate is configured";
	for (size_t i = 0; i < host->identity_count; i++)
		if (is_hardware(host->identities[i]))
			return "a hardware security key is configured";
	return NULL;
}

/* Retries with OpenSSH after libssh2 has failed with *err. Keeps the more useful error. */
static int connect_again(struct ssh **out, const struct host *host,
			 const struct ssh_opening *opening, struct error *err)
{
	struct error other = *err;

	if (!ssh_client_exists())
		return error_set(err, "%s; installing the OpenSSH client (ssh) may help",
				 other.text);
	if (connect_openssh(out, host, opening->until, opening->fallback_reason, &other) == 0)
		return 0;
	log_debug("%s", other.text);
	if (opening->unclear)
		*err = other;
	return -1;
}

/* With libssh2 or the user's ssh program. */
static int connect_ssh(struct ssh **out, const struct host *host, struct ssh_wait until,
		       struct error *err)
{
	struct ssh_opening opening = { .until = until, .ssh_config_file = host->ssh_config_file };
	const char *reason = openssh_reason(host), *advantage = openssh_advantage(host);

	if (!reason && advantage && ssh_client_exists())
		reason = advantage;
	if (reason)
		return connect_openssh(out, host, until, reason, err);
	ssh_library_start();
	if (ssh_open(out, host, &opening, err) == 0)
		return 0;
	error_prefix(err, "%s", host->name);
	if (!opening.fallback_reason || host->client != HOST_CLIENT_AUTO)
		return -1;
	return connect_again(out, host, &opening, err);
}

int ssh_connect_unless(struct ssh **out, const struct host *host, const volatile int *stop,
		       struct error *err)
{
	struct ssh_wait until = { clock_now() + host->connect_timeout_s, stop };

	if (host->client >= HOST_CLIENT_SRUN)
		return connect_batch(out, host, host->client, until, err);
	if (prefer_srun(out, host, until) || connect_ssh(out, host, until, err) == 0 ||
	    use_srun(out, host, until, err))
		return 0;
	return -1;
}

int ssh_connect_anew(struct ssh **out, const struct host *host, const volatile int *stop,
		     struct error *err)
{
	SCOPED_FREE struct host *current = xcalloc(1, sizeof(*current));

	if (!host->written || (host->resolved > 0 && clock_now() < host->resolved + FRESH_S))
		return ssh_connect_unless(out, host, stop, err);
	if (host_resolve(current, host, err) < 0)
		return -1;
	current->patience_s = host->patience_s;
	if (ssh_connect_unless(out, current, stop, err) < 0) {
		host_release(current);
		return -1;
	}
	(*out)->own_host = TAKE(current);
	return 0;
}

int ssh_connect_like(struct ssh **out, const struct ssh *ssh, struct error *err)
{
	struct ssh_wait until = { clock_now() + ssh->host->connect_timeout_s, ssh->until.stop };

	if (ssh->master)
		return connect_openssh(out, ssh->host, until,
				       "the first connection to this host also used OpenSSH", err);
	return ssh_connect_unless(out, ssh->host, until.stop, err);
}

int ssh_connect(struct ssh **out, const struct host *host, struct error *err)
{
	return ssh_connect_unless(out, host, NULL, err);
}
