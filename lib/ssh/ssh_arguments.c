/* Translates a host's settings into arguments of the OpenSSH client. */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/hosts/hosts.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"

/* In a value, "%" begins a token. */
static void add_escaped(struct buf *out, const char *text, const char *special)
{
	for (; *text; text++) {
		if (strchr(special, *text))
			buf_add(out, *text == '%' ? "%" : "\\", 1);
		buf_add(out, text, 1);
	}
}

static void set(struct opt_texts *arguments, const char *keyword, const char *value)
{
	if (value)
		words_add(arguments, "-o%s=%s", keyword, value);
}

/* Sets a keyword to quoted words, unless there are none. With `tokens`, also escapes "%". */
static void set_list(struct opt_texts *arguments, const char *keyword, char *const *paths,
		     size_t count, bool tokens)
{
	SCOPED_BUF struct buf words = { 0 };

	for (size_t i = 0; i < count; i++) {
		buf_addf(&words, i ? " \"" : "\"");
		add_escaped(&words, paths[i], tokens ? "%\"\\" : "\"\\");
		buf_addf(&words, "\"");
	}
	set(arguments, keyword, words.data);
}

/* `word` may be NULL. */
static void set_word(struct opt_texts *arguments, const char *keyword, char *word, bool tokens)
{
	if (word)
		set_list(arguments, keyword, &word, 1, tokens);
}

static void set_identities(struct opt_texts *arguments, const struct host *host)
{
	for (size_t i = 0; i < host->identity_count; i++)
		set_word(arguments, "IdentityFile", host->identities[i], true);
	if (host->agent_only)
		set(arguments, "IdentityFile", "none");
	set(arguments, "IdentitiesOnly", host->identities_only ? "yes" : "no");
	set_word(arguments, "IdentityAgent", host->identity_agent, true);
	for (size_t i = 0; i < host->certificate_count; i++)
		set_word(arguments, "CertificateFile", host->certificates[i], true);
	set(arguments, "PubkeyAcceptedKeyTypes", host->public_key_algorithms);
}

/* The only key that counts: "TYPE BASE64" is a line for any host, and a fingerprint is compared by
 * a command that prints such a line. */
static int set_pin(struct opt_texts *arguments, const char *pin, const char *directory,
		   struct error *err)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
				     "0123456789+/=:@.- ";
	bool whole = strchr(pin, ' ') != NULL;
	SCOPED_FREE char *path = path_join(directory, "pin");
	SCOPED_FREE char *text = NULL;

	if (pin[strspn(pin, digits)])
		return error_set(err, "invalid 'host_key' value '%s'", pin);
	text = whole ? xasprintf("* %s\n", pin)
		     : xasprintf("[ \"$1\" != %.*s ] || echo \"* $2 $3\"\n",
				 (int)strcspn(pin, "= "), pin);
	if (file_write_unsynced(path, text, strlen(text), err) < 0)
		return -1;
	set(arguments, "UserKnownHostsFile", whole ? path : "/dev/null");
	set(arguments, "GlobalKnownHostsFile", "/dev/null");
	set(arguments, "StrictHostKeyChecking", "yes");
	if (!whole)
		words_add(arguments, "-oKnownHostsCommand=/bin/sh %s %%f %%t %%K", path);
	return 0;
}

static int set_known_hosts(struct opt_texts *arguments, const struct host *host,
			   const char *directory, struct error *err)
{
	static const char *const words[] = { [HOST_KEY_STRICT] = "yes",
					     [HOST_KEY_ACCEPT_NEW] = "accept-new",
					     [HOST_KEY_NO_CHECK] = "no" };

	set_word(arguments, "HostKeyAlias", host->host_key_alias, false);
	set(arguments, "HostKeyAlgorithms", host->host_key_algorithms);
	if (host->host_key)
		return set_pin(arguments, host->host_key, directory, err);
	if (host->host_key_check == HOST_KEY_NO_CHECK) {
		set(arguments, "UserKnownHostsFile", "/dev/null");
		set(arguments, "GlobalKnownHostsFile", "/dev/null");
	}
	set_list(arguments, "UserKnownHostsFile", host->known_hosts, host->known_hosts_count, true);
	set_list(arguments, "GlobalKnownHostsFile", host->global_known_hosts,
		 host->global_known_hosts_count, false);
	set(arguments, "HashKnownHosts", host->hash_known_hosts ? "yes" : "no");
	set(arguments, "StrictHostKeyChecking", words[host->host_key_check]);
	return 0;
}

static void set_route(struct opt_texts *arguments, const struct host *host)
{
	SCOPED_BUF struct buf address = { 0 }, command = { 0 };

	add_escaped(&address, host->address, "%");
	set(arguments, "HostName", buf_text(&address));
	words_add(arguments, "-p%u", (unsigned)host->port);
	words_add(arguments, "-l%s", host->user);
	if (host->address_family != AF_UNSPEC)
		set(arguments, "AddressFamily", host_family_word(host));
	set_word(arguments, "BindAddress", host->bind_address, false);
	if (host->proxy_command) {
		add_escaped(&command, host->proxy_command, "%");
		set(arguments, "ProxyCommand", buf_text(&command));
	} else {
		set(arguments, "ProxyJump", ssh_jumps(host) ? host->proxy_jump : "none");
	}
}

int ssh_arguments_host(struct opt_texts *arguments, const struct host *host, const char *directory,
		       struct error *err)
{
	/* Disable prompts, and the user's settings for interactive logins. */
	static const char *const always[][2] = {
		{ "BatchMode", "yes" },		  { "LogLevel", "ERROR" },
		{ "RemoteCommand", "none" },	  { "RequestTTY", "no" },
		{ "ClearAllForwardings", "yes" }, { "ForwardX11", "no" },
		{ "PermitLocalCommand", "no" },	  { "ControlPersist", "no" },
		{ "ServerAliveInterval", "5" },
	};
	const char *only =
		host->ssh_config_file ? host->ssh_config_file : getenv("DSTRAIN_SSH_CONFIG");

	if (only)
		words_add(arguments, "-F%s", only);
	for (size_t i = 0; i < ARRAY_SIZE(always); i++)
		set(arguments, always[i][0], always[i][1]);
	words_add(arguments, "-oServerAliveCountMax=%.0f",
		  fmax(6, ceil(sock_silence(host->patience_s) / 5)));
	words_add(arguments, "-oConnectTimeout=%.0f", ceil(host->connect_timeout_s));
	set_route(arguments, host);
	set_identities(arguments, host);
	return set_known_hosts(arguments, host, directory, err);
}
