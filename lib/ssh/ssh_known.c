/* Checks a host's key against known_hosts or the hosts file. */
#include "lib/ssh/ssh_known.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <libssh2.h>

#include "lib/base/bytes.h"
#include "lib/base/error.h"
#include "lib/base/line.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/hosts/ssh_client.h"
#include "lib/hosts/ssh_config.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { KNOWN_BYTES = 16 << 20 };

/* A line of a known_hosts file for our host. */
struct known_key {
	char *type, *key; /* "ssh-ed25519", base64 */
	char *file;
	int line;
	bool revoked;
};

struct known_keys {
	struct known_key *entries;
	size_t count;
	struct buf authorities; /* keys whose certificates of the host's key would do */
};

/* Host key of the server. */
struct shown_key {
	char *type, *key;  /* as above */
	char *fingerprint; /* "SHA256:..." */
};

char *ssh_base64(const void *bytes, size_t length)
{
	static const char digits[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	const unsigned char *in = bytes;
	char *text = xmalloc((length + 2) / 3 * 4 + 1), *out = text;

	for (size_t i = 0; i < length; i += 3) {
		unsigned second = i + 1 < length ? in[i + 1] : 0;
		unsigned third = i + 2 < length ? in[i + 2] : 0;
		unsigned all = (unsigned)in[i] << 16 | second << 8 | third;

		*out++ = digits[all >> 18];
		*out++ = digits[all >> 12 & 63];
		*out++ = i + 1 < length ? digits[all >> 6 & 63] : '=';
		*out++ = i + 2 < length ? digits[all & 63] : '=';
	}
	*out = '\0';
	return text;
}

static char *lower(char *text)
{
	for (char *at = text; *at; at++)
		*at = (char)tolower((unsigned char)*at);
	return text;
}

/* Name of the host in known_hosts, where case does not count. */
static char *known_name(const struct host *host)
{
	if (host->host_key_alias)
		return lower(xstrdup(host->host_key_alias));
	if (host->port == 22)
		return lower(xstrdup(host->address));
	return lower(xasprintf("[%s]:%u", host->address, (unsigned)host->port));
}

static bool hashed_matches(struct ssh *ssh, const char *hosts, const char *type, const char *key,
			   const char *name)
{
	LIBSSH2_KNOWNHOSTS *one = libssh2_knownhost_init(ssh->session);
	SCOPED_FREE char *line = xasprintf("%s %s %s\n", hosts, type, key);
	struct libssh2_knownhost *store;
	bool matched = false;

	if (one && libssh2_knownhost_readline(one, line, strlen(line),
					      LIBSSH2_KNOWNHOST_FILE_OPENSSH) == 0)
		matched = libssh2_knownhost_checkp(one, name, -1, key, strlen(key),
						   LIBSSH2_KNOWNHOST_TYPE_PLAIN |
							   LIBSSH2_KNOWNHOST_KEYENC_BASE64,
						   &store) < LIBSSH2_KNOWNHOST_CHECK_NOTFOUND;
	if (one)
		libssh2_knownhost_free(one);
	return matched;
}

/* "a,*.b,!c.b" */
static bool patterns_match(char *patterns, const char *name)
{
	char *rest = NULL;
	bool matched = false;

	for (char *one = strtok_r(lower(patterns), ",", &rest); one;
	     one = strtok_r(NULL, ",", &rest)) {
		if (!ssh_pattern_match(one + (*one == '!'), name))
			continue;
		if (*one == '!')
			return false;
		matched = true;
	}
	return matched;
}

static void read_known_line(struct ssh *ssh, char *text, const char *name, struct known_key place,
			    struct known_keys *out)
{
	char *rest = NULL, *hosts = strtok_r(text, " \t\r", &rest), *type, *key;
	bool authority = false;

	if (!hosts || hosts[0] == '#')
		return;
	if (hosts[0] == '@') {
		place.revoked = strcmp(hosts, "@revoked") == 0;
		authority = strcmp(hosts, "@cert-authority") == 0;
		hosts = strtok_r(NULL, " \t\r", &rest);
	}
	type = strtok_r(NULL, " \t\r", &rest);
	key = strtok_r(NULL, " \t\r", &rest);
	if (!hosts || !type || !key)
		return;
	if (hosts[0] == '|' ? !hashed_matches(ssh, hosts, type, key, name)
			    : !patterns_match(hosts, name))
		return;
	if (authority) {
		buf_addf(&out->authorities, "%s\n", key);
		return;
	}
	place.type = xstrdup(type);
	place.key = xstrdup(key);
	place.file = xstrdup(place.file);
	ARRAY_APPEND(out->entries, out->count, place);
}

static void read_known_file(struct ssh *ssh, const char *path, const char *name,
			    struct known_keys *out)
{
	SCOPED_FREE char *full = path_expand(path);
	struct known_key place = { .file = full };
	SCOPED_BUF struct buf text = { 0 };
	struct error err;

	if (file_exists(full) && file_read(&text, full, KNOWN_BYTES, &err) < 0)
		log_warn("%s", err.text);
	for (char *next = text.data, *line; next && (line = line_cut(&next));) {
		place.line++;
		read_known_line(ssh, line, name, place, out);
	}
}

static void find_known(struct ssh *ssh, const char *name, struct known_keys *out)
{
	const struct host *host = ssh->host;

	for (size_t i = 0; i < host->known_hosts_count; i++)
		read_known_file(ssh, host->known_hosts[i], name, out);
	if (host->known_hosts_count == 0) {
		read_known_file(ssh, "~/.ssh/known_hosts", name, out);
		read_known_file(ssh, "~/.ssh/known_hosts2", name, out);
	}
	for (size_t i = 0; i < host->global_known_hosts_count; i++)
		read_known_file(ssh, host->global_known_hosts[i], name, out);
	if (host->global_known_hosts_count == 0) {
		read_known_file(ssh, "/etc/ssh/ssh_known_hosts", name, out);
		read_known_file(ssh, "/etc/ssh/ssh_known_hosts2", name, out);
	}
}

static void known_keys_release(struct known_keys *keys)
{
	for (size_t i = 0; i < keys->count; i++) {
		free(keys->entries[i].type);
		free(keys->entries[i].key);
		free(keys->entries[i].file);
	}
	free(keys->entries);
	buf_release(&keys->authorities);
	*keys = (struct known_keys){ 0 };
}

/* A server has one key of each type, so two such keys belong to different machines. */
static char *join_keys(const struct known_keys *keys)
{
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; i < keys->count; i++) {
		const struct known_key *known = &keys->entries[i];

		if (known->revoked || strstr(buf_text(&text), known->key))
			continue;
		if (strstr(buf_text(&text), known->type))
			return NULL;
		buf_addf(&text, "%s %s\n", known->type, known->key);
	}
	buf_addf(&text, "%s", buf_text(&keys->authorities));
	return text.length ? buf_take(&text) : NULL;
}

char *ssh_known_identity(const struct host *host)
{
	SCOPED(known_keys_release) struct known_keys keys = { 0 };
	SCOPED_FREE char *name = known_name(host);
	struct ssh ssh = { .host = host };

	if (host->host_key)
		return xstrdup(host->host_key);
	if (host->host_key_check == HOST_KEY_NO_CHECK)
		return NULL;
	ssh_library_start();
	ssh.session = libssh2_session_init(); /* for hashed names */
	if (!ssh.session)
		return NULL;
	find_known(&ssh, name, &keys);
	libssh2_session_free(ssh.session);
	return join_keys(&keys);
}

/* Adds an algorithm that libssh2 supports and `list` lacks. Unsupported ones must stay out: libssh2
 * 1.10 copies the list over itself while it removes them. */
static void prefer(struct buf *list, const char *algorithm, const char **able, int count)
{
	for (int i = 0; i < count; i++)
		if (strcmp(able[i], algorithm) == 0 && !strstr(buf_text(list), algorithm))
			buf_addf(list, "%s%s", list->length ? "," : "", algorithm);
}

/* A key of type ssh-rsa can sign in three ways. */
static void prefer_type(struct buf *list, const char *type, const char **able, int count)
{
	if (strcmp(type, "ssh-rsa") == 0) {
		prefer(list, "rsa-sha2-512", able, count);
		prefer(list, "rsa-sha2-256", able, count);
	}
	prefer(list, type, able, count);
}

void ssh_prefer_known_keys(struct ssh *ssh)
{
	static const char *const rest[] = { "ssh-ed25519", "ecdsa-sha2-nistp256",
					    "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521",
					    "ssh-rsa" };
	const char *pin = ssh->host->host_key;
	SCOPED(known_keys_release) struct known_keys keys = { 0 };
	SCOPED_BUF struct buf list = { 0 };
	SCOPED_FREE char *name = known_name(ssh->host);
	SCOPED_FREE char *pinned =
		pin && strchr(pin, ' ') ? xstrndup(pin, strcspn(pin, " ")) : NULL;
	const char **able = NULL;
	int count = libssh2_session_supported_algs(ssh->session, LIBSSH2_METHOD_HOSTKEY, &able);

	if (pinned)
		prefer_type(&list, pinned, able, count);
	find_known(ssh, name, &keys);
	for (size_t i = 0; i < keys.count; i++)
		if (!keys.entries[i].revoked)
			prefer_type(&list, keys.entries[i].type, able, count);
	for (size_t i = 0; i < ARRAY_SIZE(rest); i++)
		prefer_type(&list, rest[i], able, count);
	if (list.length)
		libssh2_session_method_pref(ssh->session, LIBSSH2_METHOD_HOSTKEY, list.data);
	if (able)
		libssh2_free(ssh->session, (void *)(size_t)able);
}

static int read_shown(struct ssh *ssh, struct shown_key *shown, struct error *err)
{
	size_t length = 0;
	int kind;
	const unsigned char *blob =
		(const unsigned char *)libssh2_session_hostkey(ssh->session, &length, &kind);
	const char *hash = libssh2_hostkey_hash(ssh->session, LIBSSH2_HOSTKEY_HASH_SHA256);
	size_t type;
	SCOPED_FREE char *digest = NULL;

	if (!blob || length < 4 || !hash)
		return error_set(err, "the server sent no host key");
	type = bytes_integer(blob, 4, true);
	if (type > length - 4)
		return error_set(err, "the server sent a malformed host key");
	digest = ssh_base64(hash, 32);
	digest[strcspn(digest, "=")] = '\0';
	shown->type = xstrndup((const char *)blob + 4, type);
	shown->key = ssh_base64(blob, length);
	shown->fingerprint = xasprintf("SHA256:%s", digest);
	return 0;
}

static int check_pin(const char *pin, const struct shown_key *shown, struct error *err)
{
	const char *blank = strchr(pin, ' ');
	const char *wanted = blank ? blank + strspn(blank, " ") : pin;
	const char *is = blank ? shown->key : shown->fingerprint;
	size_t length = strcspn(wanted, " =");

	if (strcspn(is, "=") == length && strncmp(wanted, is, length) == 0)
		return 0;
	return error_set(
		err,
		"host key verification failed: the server's key %s %s does not match 'host_key'; "
		"if the host was reinstalled, set 'host_key' to this fingerprint",
		shown->type, shown->fingerprint);
}

static int refuse_changed(const struct known_key *known, const char *name,
			  const struct shown_key *shown, struct error *err)
{
	return error_set(err,
			 "host key has CHANGED: the server's key %s %s does not match '%s' line "
			 "%d; this may be a man-in-the-middle attack; if the host was reinstalled, "
			 "remove the old key with: ssh-keygen -f %s -R %s",
			 shown->type, shown->fingerprint, known->file, known->line,
			 shell_path(known->file).text, shell_quote(name).text);
}

/* Shell command that accepts the key. */
static char *accept_command(const struct host *host, const struct shown_key *shown,
			    const char *file)
{
	const char *kind = strstr(shown->type, "ed25519") ? "ed25519"
			   : strstr(shown->type, "ecdsa") ? "ecdsa"
							  : "rsa";
	bool home = strncmp(file, "~/", 2) == 0; /* unquoted, so that the shell expands it */
	SCOPED_FREE char *rename = NULL;

	if (host->proxy_jump)
		return xasprintf("ssh -o StrictHostKeyChecking=accept-new -J %s -p %u %s@%s true",
				 shell_quote(host->proxy_jump).text, (unsigned)host->port,
				 shell_quote(host->user).text, shell_quote(host->address).text);
	rename = host->host_key_alias ? xasprintf(" | sed 's/^[^ ]*/'%s/",
						  shell_quote(host->host_key_alias).text)
				      : xstrdup("");
	return xasprintf("ssh-keyscan -t %s -p %u %s%s >> %s%s", kind, (unsigned)host->port,
			 shell_quote(host->address).text, rename, home ? "~/" : "",
			 shell_quote(home ? file + 2 : file).text);
}

static int refuse_unknown(const struct host *host, const struct shown_key *shown,
			  const struct known_keys *others, const char *file, struct error *err)
{
	SCOPED_FREE char *command = accept_command(host, shown, file);

	return error_set(
		err,
		"unknown host key%s%s%s: %s %s; if the fingerprint is correct, accept it with: %s",
		others->count ? " (known_hosts only has a key of type " : "",
		others->count ? others->entries[0].type : "", others->count ? ")" : "", shown->type,
		shown->fingerprint, command);
}

/* "|1|SALT|HASH" of a name, which then cannot be read from the file; the name itself where hashing
 * is impossible. Caller frees. */
static char *hash_name(const char *name)
{
	unsigned char salt[DIGEST_HMAC], hash[DIGEST_HMAC];
	SCOPED_FREE char *salt_text = NULL, *hash_text = NULL;

	if (random_bytes(salt, sizeof(salt), IGNORE_ERROR) < 0 ||
	    digest_hmac(hash, salt, sizeof(salt), name) < 0)
		return xstrdup(name);
	salt_text = ssh_base64(salt, sizeof(salt));
	hash_text = ssh_base64(hash, sizeof(hash));
	return xasprintf("|1|%s|%s", salt_text, hash_text);
}

/* Adds the line with a single write, so that parallel connections do not mix theirs. */
static int add_known(const char *path, const char *name, const struct shown_key *shown,
		     struct error *err)
{
	SCOPED_FREE char *full = path_expand(path);
	SCOPED_FREE char *dir = path_parent(full);
	SCOPED_FREE char *line = NULL;
	char last = '\n';
	SCOPED(file_close) int fd = -1;
	off_t size;

	if (!file_exists(dir) && dir_make(dir, err) < 0)
		return -1;
	fd = open(full, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	size = fd >= 0 ? lseek(fd, 0, SEEK_END) : 0;
	if (size > 0 && pread(fd, &last, 1, size - 1) != 1)
		last = '\n';
	line = xasprintf("%s%s %s %s\n", last == '\n' ? "" : "\n", name, shown->type, shown->key);
	if (fd < 0 || file_write_all(fd, line, strlen(line)) < 0)
		return error_set(err, "cannot write '%s': %s", full, strerror(errno));
	return 0;
}

enum verdict { KEY_UNKNOWN, KEY_KNOWN, KEY_CHANGED, KEY_REVOKED };

/* *which: the matching line. */
static enum verdict match_key(const struct known_keys *keys, const struct shown_key *shown,
			      const struct known_key **which)
{
	enum verdict verdict = KEY_UNKNOWN;

	for (size_t i = 0; i < keys->count; i++) {
		const struct known_key *known = &keys->entries[i];
		bool same = strcmp(known->key, shown->key) == 0;

		if (same && known->revoked) {
			*which = known;
			return KEY_REVOKED;
		}
		if (known->revoked || verdict == KEY_KNOWN)
			continue;
		if (same) {
			verdict = KEY_KNOWN;
		} else if (strcmp(known->type, shown->type) == 0) {
			verdict = KEY_CHANGED;
			*which = known;
		}
	}
	return verdict;
}

/* After a refusal. ssh also knows hosts by their certificates, from a command (KnownHostsCommand)
 * and from DNS. */
static void note_gap(struct ssh *ssh, bool authority)
{
	if (authority)
		ssh->fallback_reason = "known_hosts lists a certificate authority for this host";
	else if (ssh_client_exists())
		ssh->fallback_reason = "OpenSSH may find the host key in another file";
	ssh->unclear = authority;
}

static int check_known(struct ssh *ssh, const struct shown_key *shown, struct error *err)
{
	const struct host *host = ssh->host;
	const char *file = host->known_hosts_count ? host->known_hosts[0] : "~/.ssh/known_hosts";
	const struct known_key *which = NULL;
	SCOPED_FREE char *name = known_name(host), *hashed = hash_name(name);
	SCOPED(known_keys_release) struct known_keys keys = { 0 }, plain = { 0 };
	enum verdict verdict;
	bool authority;
	int status = 0;

	find_known(ssh, name, &keys);
	verdict = match_key(&keys, shown, &which);
	if (verdict == KEY_UNKNOWN && host->port != 22 && !host->host_key_alias) {
		SCOPED_FREE char *address = lower(xstrdup(host->address));

		/* As in ssh, the same key under the plain name is accepted on another port. */
		find_known(ssh, address, &plain);
		if (match_key(&plain, shown, &which) == KEY_KNOWN)
			verdict = KEY_KNOWN;
	}
	authority = keys.authorities.length || plain.authorities.length;
	if (verdict == KEY_REVOKED)
		status = error_set(err, "host key %s is marked as revoked in '%s' line %d",
				   shown->fingerprint, which->file, which->line);
	else if (verdict == KEY_CHANGED)
		status = refuse_changed(which, name, shown, err);
	else if (verdict == KEY_UNKNOWN && (host->host_key_check == HOST_KEY_STRICT || authority))
		status = refuse_unknown(host, shown, &keys, file, err);
	else if (verdict == KEY_UNKNOWN)
		status = add_known(file, host->hash_known_hosts ? hashed : name, shown, err);
	if (status < 0 && verdict != KEY_REVOKED)
		note_gap(ssh, authority);
	return status;
}

int ssh_check_host_key(struct ssh *ssh, struct error *err)
{
	struct shown_key shown = { 0 };
	int status;

	if (ssh->host->host_key_check == HOST_KEY_NO_CHECK && !ssh->host->host_key)
		return 0;
	status = read_shown(ssh, &shown, err);
	if (status == 0 && ssh->host->host_key)
		status = check_pin(ssh->host->host_key, &shown, err);
	else if (status == 0)
		status = check_known(ssh, &shown, err);
	free(shown.type);
	free(shown.key);
	free(shown.fingerprint);
	return status;
}
