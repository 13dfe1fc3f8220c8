/* Logs in with the agent's keys and with key files; never prompts. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <libssh2.h>

#include "lib/base/buf.h"
#include "lib/base/bytes.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum ssh_key_state {
	SSH_KEY_USABLE,
	SSH_KEY_MISSING,
	SSH_KEY_UNREADABLE,
	SSH_KEY_ENCRYPTED,
	SSH_KEY_PUBLIC, /* a public key; the agent may have the private key */
};

struct ssh_key {
	char *path; /* "~" expanded */
	enum ssh_key_state state;
	bool rsa;
	char *public; /* public key, as in a .pub file: "AAAA..."; NULL: unknown */
};

enum { KEY_BYTES = 1 << 20 };

static const char rsa_start[] = "AAAAB3NzaC1yc2"; /* "ssh-rsa", with its length, in base64 */

/* True if libssh2 can sign with RSA keys as servers want it since OpenSSH 8.8. */
#define SIGNS_RSA (libssh2_version(0x010b00) != NULL)

struct login {
	struct ssh *ssh;
	struct ssh_key *keys; /* files that the user named, or the usual ones */
	size_t count;
	bool rsa;	  /* RSA keys are being tried; they come last if they may not work */
	struct buf tried; /* text for the error: "agent: 2 keys refused, ~/.ssh/id_rsa: refused" */
	bool rsa_refused;
	const char *encrypted; /* the first key file that only the agent could use */
};

/* Decodes base64 up to the first "=" or "-", without line ends. */
static void decode(struct buf *out, const char *text)
{
	static const char digits[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	uint32_t bits = 0;
	int count = 0;

	for (; *text && *text != '=' && *text != '-'; text++) {
		const char *digit = strchr(digits, *text);
		char byte;

		if (!digit)
			continue;
		bits = bits << 6 | (uint32_t)(digit - digits);
		count += 6;
		if (count < 8)
			continue;
		count -= 8;
		byte = (char)(bits >> count & 255);
		buf_add(out, &byte, 1);
	}
}

/* Consumes a length-prefixed string; NULL if there is none. */
static const char *next_part(const char **at, const char *end, size_t *length)
{
	const char *part = *at + 4;

	if (end - *at < 4)
		return NULL;
	*length = bytes_integer((const uint8_t *)*at, 4, true);
	if (*length > (size_t)(end - part))
		return NULL;
	*at = part + *length;
	return part;
}

/* OpenSSH's own format (PROTOCOL.key there): cipher, key derivation, its options, the number of
 * keys, and the public half, which is never encrypted. */
static void read_private(struct ssh_key *key, const char *text)
{
	static const char magic[] = "openssh-key-v1";
	SCOPED_BUF struct buf bytes = { .secret = true };
	const char *at, *end, *cipher, *public = NULL;
	size_t length = 0, ignored;

	decode(&bytes, text);
	at = buf_text(&bytes) + sizeof(magic);
	end = buf_text(&bytes) + bytes.length;
	if (bytes.length > sizeof(magic) && memcmp(bytes.data, magic, sizeof(magic)) == 0 &&
	    (cipher = next_part(&at, end, &length))) {
		if (length != 4 || memcmp(cipher, "none", 4) != 0)
			key->state = SSH_KEY_ENCRYPTED;
		if (next_part(&at, end, &ignored) && next_part(&at, end, &ignored) &&
		    end - at > 4) {
			at += 4;
			public = next_part(&at, end, &length);
		}
	}
	if (public)
		key->public = ssh_base64(public, length);
}

/* "ssh-ed25519 AAAA... comment" */
static bool read_public(struct ssh_key *key, const char *text)
{
	const char *blank = strchr(text, ' ');

	if (text[0] == '-' || !blank || strncmp(blank + 1, "AAAA", 4) != 0)
		return false;
	key->public = xstrndup(blank + 1, strcspn(blank + 1, " \r\n"));
	return true;
}

static void read_public_file(struct ssh_key *key)
{
	SCOPED_FREE char *path = xasprintf("%s.pub", key->path);
	SCOPED_BUF struct buf text = { 0 };

	if (file_exists(path) && file_read(&text, path, KEY_BYTES, IGNORE_ERROR) == 0)
		read_public(key, buf_text(&text));
}

static void ssh_key_read(struct ssh_key *out, const char *path)
{
	static const char own[] = "-----BEGIN OPENSSH PRIVATE KEY-----\n";
	SCOPED_BUF struct buf text = { .secret = true };
	const char *found;

	*out = (struct ssh_key){ .path = path_expand(path) };
	if (!file_exists(out->path))
		out->state = SSH_KEY_MISSING;
	else if (file_read(&text, out->path, KEY_BYTES, IGNORE_ERROR) < 0)
		out->state = SSH_KEY_UNREADABLE;
	else if (read_public(out, buf_text(&text)))
		out->state = SSH_KEY_PUBLIC;
	else if ((found = strstr(buf_text(&text), own)))
		read_private(out, found + strlen(own));
	else if (strstr(buf_text(&text), "ENCRYPTED"))
		out->state = SSH_KEY_ENCRYPTED;
	if (!out->public)
		read_public_file(out);
	out->rsa = strstr(buf_text(&text), "BEGIN RSA") ||
		   (out->public && strncmp(out->public, rsa_start, strlen(rsa_start)) == 0);
}

static void login_release(struct login *login)
{
	for (size_t i = 0; i < login->count; i++) {
		free(login->keys[i].path);
		free(login->keys[i].public);
	}
	free(login->keys);
	buf_release(&login->tried);
}

static void note_tried(struct login *login, const char *what, const char *outcome)
{
	buf_addf(&login->tried, "%s%s: %s", login->tried.length ? ", " : "", what, outcome);
}

static bool has_turn(const struct login *login, bool rsa)
{
	return SIGNS_RSA || rsa == login->rsa;
}

/* The server has hung up: most allow six keys (MaxAuthTries). `last` may be NULL. */
static int ssh_auth_lost(struct login *login, const char *last, struct error *err)
{
	login->ssh->fallback_reason = "OpenSSH may offer the keys in a different order";
	if (last)
		note_tried(login, last, "refused");
	return error_set(err,
			 "authentication failed: %s (tried %s); if too many keys were offered, "
			 "select the right key with 'identity' and set 'identities_only'",
			 login->ssh->lost, buf_text(&login->tried));
}

/* Returns 1 if logged in, 0 if the key was refused, -1 if further keys are useless. */
static int try_file(struct login *login, const char *path, struct error *err)
{
	struct ssh *ssh = login->ssh;
	const char *user = ssh->host->user;
	SCOPED_FREE char *outcome = NULL;
	int rc;

	while ((rc = libssh2_userauth_publickey_fromfile_ex(ssh->session, user,
							    (unsigned)strlen(user), NULL, path,
							    "")) == LIBSSH2_ERROR_EAGAIN)
		if (ssh_settle(ssh, "logging in", err) < 0)
			return -1;
	if (rc == 0)
		return 1;
	if (ssh->lost[0])
		return ssh_auth_lost(login, path, err);
	if (rc == LIBSSH2_ERROR_AUTHENTICATION_FAILED || rc == LIBSSH2_ERROR_PUBLICKEY_UNVERIFIED) {
		note_tried(login, path, "refused");
		return 0;
	}
	outcome = xasprintf("unusable (%s)", ssh_reason(ssh));
	note_tried(login, path, outcome);
	return 0;
}

static int visit_file(struct login *login, const struct ssh_key *key, struct error *err)
{
	static const char *const outcomes[] = {
		[SSH_KEY_MISSING] = "no such file",
		[SSH_KEY_UNREADABLE] = "cannot be read",
		[SSH_KEY_ENCRYPTED] = "needs a passphrase",
		[SSH_KEY_PUBLIC] = "its private key is not in the SSH agent",
	};
	int status;

	if (!has_turn(login, key->rsa) ||
	    (key->state == SSH_KEY_MISSING && login->ssh->host->identity_count == 0))
		return 0;
	if (key->state != SSH_KEY_USABLE) {
		note_tried(login, key->path, outcomes[key->state]);
		if (key->state == SSH_KEY_ENCRYPTED && !login->encrypted)
			login->encrypted = key->path;
		return 0;
	}
	status = try_file(login, key->path, err);
	login->rsa_refused |= status == 0 && key->rsa && !SIGNS_RSA;
	return status;
}

static int try_files(struct login *login, struct error *err)
{
	int status = 0;

	for (size_t i = 0; i < login->count && status == 0; i++)
		status = visit_file(login, &login->keys[i], err);
	return status;
}

static void read_keys(struct login *login, const struct host *host)
{
	static const char *const usual[] = { "~/.ssh/id_ed25519", "~/.ssh/id_ecdsa",
					     "~/.ssh/id_rsa" };
	size_t given = host->identity_count;

	if (!host->agent_only)
		login->count = given ? given : ARRAY_SIZE(usual);
	login->keys = xcalloc(login->count + 1, sizeof(*login->keys));
	for (size_t i = 0; i < login->count; i++)
		ssh_key_read(&login->keys[i], given ? host->identities[i] : usual[i]);
}

/* True if the key of the agent is that of one of the files. */
static bool is_named(const struct login *login, const struct libssh2_agent_publickey *key)
{
	SCOPED_FREE char *blob = ssh_base64(key->blob, key->blob_len);

	for (size_t i = 0; i < login->count; i++)
		if (login->keys[i].public && strcmp(login->keys[i].public, blob) == 0)
			return true;
	return false;
}

static bool is_rsa(const struct libssh2_agent_publickey *key)
{
	return key->blob_len > 11 && memcmp(key->blob + 4, "ssh-rsa", 7) == 0;
}

static int try_agent_keys(struct login *login, LIBSSH2_AGENT *agent, bool named, struct error *err)
{
	struct libssh2_agent_publickey *key = NULL, *previous = NULL;
	const struct host *host = login->ssh->host;
	unsigned refused = 0;
	int rc = LIBSSH2_ERROR_AUTHENTICATION_FAILED;
	SCOPED_FREE char *outcome = NULL;

	while (rc != 0 && libssh2_agent_get_identity(agent, &key, previous) == 0) {
		previous = key;
		if (!has_turn(login, is_rsa(key)) || is_named(login, key) != named)
			continue;
		while ((rc = libssh2_agent_userauth(agent, host->user, key)) ==
		       LIBSSH2_ERROR_EAGAIN)
			if (ssh_settle(login->ssh, "logging in with the agent", err) < 0)
				return -1;
		refused += rc != 0;
		login->rsa_refused |= rc != 0 && is_rsa(key) && !SIGNS_RSA;
		if (login->ssh->lost[0])
			break;
	}
	if (rc == 0)
		return 1;
	if (!refused)
		return 0;
	outcome = xasprintf("%u %s%skey%s refused", refused, named ? "configured " : "",
			    login->rsa ? "RSA " : "", refused == 1 ? "" : "s");
	note_tried(login, "agent", outcome);
	return login->ssh->lost[0] ? ssh_auth_lost(login, NULL, err) : 0;
}

/* NULL: there is none to ask. */
static LIBSSH2_AGENT *open_agent(struct login *login)
{
	const char *path = login->ssh->host->identity_agent;
	LIBSSH2_AGENT *agent;

	if (path ? strcmp(path, "none") == 0 : !getenv("SSH_AUTH_SOCK"))
		return NULL;
	agent = libssh2_agent_init(login->ssh->session);
	if (agent && path)
		libssh2_agent_set_identity_path(agent, path);
	if (agent && libssh2_agent_connect(agent) == 0) {
		if (libssh2_agent_list_identities(agent) == 0)
			return agent;
		libssh2_agent_disconnect(agent);
	} else {
		note_tried(login, "agent", "not responding");
	}
	if (agent)
		libssh2_agent_free(agent);
	return NULL;
}

/* Tries are limited: keys that the user named come first, those of the agent before files. */
static int try_all(struct login *login, LIBSSH2_AGENT *agent, struct error *err)
{
	const struct host *host = login->ssh->host;
	int status = agent ? try_agent_keys(login, agent, true, err) : 0;

	if (status == 0 && host->identity_count)
		status = try_files(login, err);
	if (status == 0 && agent && !host->identities_only)
		status = try_agent_keys(login, agent, false, err);
	if (status == 0 && !host->identity_count)
		status = try_files(login, err);
	return status;
}

/* Asks for the methods that the server still wants, which change once it has accepted a key (RFC
 * 4252, section 5.1). *out is NULL if there is no list; libssh2 owns it. */
static int list_methods(const char **out, struct ssh *ssh, struct error *err)
{
	const char *user = ssh->host->user;

	while (!(*out = libssh2_userauth_list(ssh->session, user, (unsigned)strlen(user))) &&
	       libssh2_session_last_errno(ssh->session) == LIBSSH2_ERROR_EAGAIN)
		if (ssh_settle(ssh, "logging in", err) < 0)
			return -1;
	return 0;
}

static int ssh_auth_refuse(struct login *login, struct error *err)
{
	const struct host *host = login->ssh->host;
	const char *remaining;
	SCOPED_BUF struct buf text = { 0 };

	login->ssh->fallback_reason = "the server refused the keys offered by libssh2";
	login->ssh->unclear = login->rsa_refused;
	list_methods(&remaining, login->ssh, IGNORE_ERROR);
	if (remaining && !strstr(remaining, "publickey"))
		return error_set(
			err,
			"the server accepted a key for user '%s' but also requires '%s' "
			"authentication, which dstrain cannot provide; change "
			"AuthenticationMethods in its sshd_config, or log in with ssh first and "
			"share that connection (ControlPath)",
			host->user, remaining);
	buf_addf(&text, "permission denied for user '%s'", host->user);
	if (login->tried.length)
		buf_addf(&text, " (tried %s)", buf_text(&login->tried));
	else
		buf_addf(&text, " (no keys found in the SSH agent or ~/.ssh)");
	if (login->rsa_refused)
		buf_addf(&text,
			 "; libssh2 %s signs RSA keys with SHA-1, which newer servers reject; "
			 "create an Ed25519 key with: ssh-keygen -t ed25519",
			 LIBSSH2_VERSION);
	if (login->encrypted)
		buf_addf(&text, "; unlock the key with: ssh-add %s",
			 shell_path(login->encrypted).text);
	else if (!login->tried.length)
		buf_addf(&text,
			 "; create a key with: ssh-keygen -t ed25519 && ssh-copy-id -p %u %s@%s",
			 (unsigned)host->port, shell_quote(host->user).text,
			 shell_quote(host->address).text);
	else
		buf_addf(&text, "; for details, run: ssh -v -p %u %s@%s", (unsigned)host->port,
			 shell_quote(host->user).text, shell_quote(host->address).text);
	return error_set(err, "%s", buf_text(&text));
}

/* Asks for the server's authentication methods; returns 1 if it needs none. */
static int ssh_auth_offer(struct ssh *ssh, struct error *err)
{
	const char *user = ssh->host->user;
	const char *methods;

	if (list_methods(&methods, ssh, err) < 0)
		return -1;
	if (!methods && libssh2_userauth_authenticated(ssh->session))
		return 1;
	if (!methods)
		return error_set(err, "cannot log in as '%s': %s", user, ssh_reason(ssh));
	if (strstr(methods, "gssapi") || strstr(methods, "hostbased"))
		ssh->fallback_reason = "the server supports GSSAPI or host-based authentication";
	if (!strstr(methods, "publickey"))
		return error_set(err,
				 "the server does not allow public key authentication, only %s; "
				 "set PubkeyAuthentication yes in its sshd_config",
				 methods);
	return 0;
}

int ssh_log_in(struct ssh *ssh, struct error *err)
{
	SCOPED(login_release) struct login login = { .ssh = ssh };
	LIBSSH2_AGENT *agent = NULL;
	int status = ssh_auth_offer(ssh, err);

	if (status == 0) {
		read_keys(&login, ssh->host);
		agent = open_agent(&login);
		status = try_all(&login, agent, err);
	}
	if (status == 0 && !SIGNS_RSA) {
		login.rsa = true;
		status = try_all(&login, agent, err);
	}
	if (status == 0)
		status = ssh_auth_refuse(&login, err);
	if (agent) {
		libssh2_agent_disconnect(agent);
		libssh2_agent_free(agent);
	}
	return status < 0 ? -1 : 0;
}

static bool needs_agent(const struct host *host)
{
	SCOPED(login_release) struct login login = { 0 };

	read_keys(&login, host);
	for (size_t i = 0; i < login.count; i++)
		if (login.keys[i].state == SSH_KEY_USABLE)
			return false;
	return true;
}

/* An agent that was started in this SSH session sets SSH_AGENT_PID. */
void ssh_warn_forwarded(const struct hosts *hosts)
{
	if (!getenv("SSH_CONNECTION") || !getenv("SSH_AUTH_SOCK") || getenv("SSH_AGENT_PID"))
		return;
	for (const struct host *at = hosts->entries; at < hosts->entries + hosts->count; at++) {
		if (at->local || at->client >= HOST_CLIENT_SRUN || at->identity_agent ||
		    !needs_agent(at))
			continue;
		log_warn("logging in to '%s' needs your forwarded SSH agent, so dstrain cannot "
			 "connect again after you log out; start an agent on this machine instead: "
			 "eval $(ssh-agent) && ssh-add KEY",
			 at->name);
		return;
	}
}
