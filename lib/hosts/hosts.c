/* Counts, prints and frees hosts. */
#include "lib/hosts/hosts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"

size_t hosts_slots(const struct hosts *hosts)
{
	size_t slots = 0;

	for (size_t i = 0; i < hosts->count; i++)
		slots += hosts->entries[i].slots;
	return slots;
}

const char *host_ports(const struct host *host, const char *usual)
{
	return host->ports ? host->ports : usual ? usual : "0";
}

struct host_endpoint host_public(const struct host *host, const char *dialled, uint16_t port)
{
	SCOPED_FREE char *key = xasprintf("%u", port);

	if (host->public_ports)
		port = (uint16_t)json_get_count(host->public_ports, key, 0);
	return (struct host_endpoint){ host->data_addr ? host->data_addr : dialled, port };
}

static void hosts_print_text(struct buf *out, const char *key, const char *text)
{
	if (!text)
		return;
	buf_addf(out, "    %s: ", key);
	setting_quote(out, text);
	buf_addf(out, "\n");
}

static void print_values(struct buf *out, const char *key, char *const *texts, size_t count)
{
	buf_addf(out, "    %s: [", key);
	for (size_t i = 0; i < count; i++) {
		buf_addf(out, i ? ", " : "");
		setting_quote(out, texts[i]);
	}
	buf_addf(out, "]\n");
}

static void print_list(struct buf *out, const char *key, char *const *texts, size_t count)
{
	if (count)
		print_values(out, key, texts, count);
}

char *host_print_written(const struct settings *given)
{
	static const char others[] =
		" local slots network ports data_addr public_ports group python "
		"share data_dir gpus owner env "; /* print_hosts writes these */
	struct buf out = { 0 };

	for (size_t i = 0; i < given->count; i++) {
		const struct setting *entry = &given->entries[i];
		SCOPED_FREE char *word =
			xasprintf(" %.*s ", (int)strcspn(entry->key, "."), entry->key);

		if (strstr(others, word) || strcmp(entry->key, "ssh") == 0)
			continue;
		if (entry->kind == SETTING_SCALAR)
			hosts_print_text(&out, entry->key, entry->values[0]);
		else
			print_values(&out, entry->key, entry->values, entry->count);
	}
	return buf_take(&out);
}

const char *host_family_word(const struct host *host)
{
	return host->address_family == AF_INET	  ? "inet"
	       : host->address_family == AF_INET6 ? "inet6"
						  : "any";
}

static void print_ssh(const struct host *host, struct buf *out)
{
	buf_addf(out, "    ssh_config: no\n"); /* its settings are already applied */
	hosts_print_text(out, "address", host->address);
	buf_addf(out, "    port: %u\n", (unsigned)host->port);
	hosts_print_text(out, "user", host->user);
	if (host->address_family != AF_UNSPEC)
		hosts_print_text(out, "address_family", host_family_word(host));
	hosts_print_text(out, "bind_address", host->bind_address);
	print_list(out, "identity", host->identities, host->identity_count);
	if (host->agent_only)
		buf_addf(out, "    agent_only: yes\n");
	buf_addf(out, "    identities_only: %s\n", host->identities_only ? "yes" : "no");
	hosts_print_text(out, "identity_agent", host->identity_agent);
	print_list(out, "certificate", host->certificates, host->certificate_count);
	hosts_print_text(out, "public_key_algorithms", host->public_key_algorithms);
	print_list(out, "known_hosts", host->known_hosts, host->known_hosts_count);
	print_list(out, "global_known_hosts", host->global_known_hosts,
		   host->global_known_hosts_count);
	if (host->hash_known_hosts)
		buf_addf(out, "    hash_known_hosts: yes\n");
	hosts_print_text(out, "host_key_alias", host->host_key_alias);
	hosts_print_text(out, "host_key", host->host_key);
	buf_addf(out, "    host_key_check: %s\n", host_check_words[host->host_key_check]);
	hosts_print_text(out, "host_key_algorithms", host->host_key_algorithms);
	if (host->proxy_command)
		hosts_print_text(out, "proxy_command", host->proxy_command);
	else
		hosts_print_text(out, "proxy_jump", host->proxy_jump ? host->proxy_jump : "none");
	hosts_print_text(out, "control_path", host->control_path);
	if (host->client != HOST_CLIENT_AUTO)
		buf_addf(out, "    ssh: {client: %s}\n", host_client_words[host->client]);
	buf_addf(out, "    connect_timeout: %.9g\n", host->connect_timeout_s);
}

static void print_hosts(const struct hosts *hosts, bool resolved, struct buf *out)
{
	buf_addf(out, "hosts:\n");
	for (size_t i = 0; i < hosts->count; i++) {
		const struct host *host = &hosts->entries[i];

		buf_addf(out, "  - name: ");
		setting_quote(out, host->name);
		buf_addf(out, "\n");
		if (host->local)
			buf_addf(out, "    local: yes\n");
		else if (resolved || !host->written)
			print_ssh(host, out);
		else
			buf_addf(out, "%s", host->written);
		buf_addf(out, "    slots: %zu\n", host->slots);
		if (host->share > 0)
			buf_addf(out, "    share: %.15g\n", host->share);
		hosts_print_text(out, "network", host->network);
		hosts_print_text(out, "ports", host->public_ports ? NULL : host->ports);
		hosts_print_text(out, "data_addr", host->data_addr);
		for (size_t j = 0; j < json_size(host->public_ports); j++)
			buf_addf(out, "%s      %s: %u\n", j ? "" : "    public_ports:\n",
				 json_key_at(host->public_ports, j),
				 (unsigned)json_count(json_at(host->public_ports, j), 0));
		hosts_print_text(out, "group", host->group);
		hosts_print_text(out, "python", host->python);
		hosts_print_text(out, "data_dir", host->data_dir);
		if (host->gpus)
			buf_addf(out, "    gpus: [%s]\n", host->gpus);
		if (host->owner.given) {
			buf_addf(out, "    owner: {");
			owner_print(&host->owner, out);
			buf_addf(out, "}\n");
		}
		if (host->env_count)
			buf_addf(out, "    env:\n");
		for (size_t j = 0; j < host->env_count; j++) {
			const char *equals = strchr(host->env[j], '=');

			buf_addf(out, "      %.*s: ", (int)(equals - host->env[j]), host->env[j]);
			setting_quote(out, equals + 1);
			buf_addf(out, "\n");
		}
	}
}

void hosts_print(const struct hosts *hosts, struct buf *out)
{
	print_hosts(hosts, false, out);
}

void hosts_print_resolved(const struct hosts *hosts, struct buf *out)
{
	print_hosts(hosts, true, out);
}

char *hosts_shares(const struct hosts *hosts)
{
	SCOPED_BUF struct buf text = { 0 };
	bool given = false;

	for (const struct host *host = hosts->entries; host < hosts->entries + hosts->count;
	     host++) {
		given |= host->share > 0;
		for (size_t slot = 0; slot < host->slots; slot++)
			buf_addf(&text, "%g ", host->share > 0 ? host->share : 1);
	}
	return given ? buf_take(&text) : NULL;
}

bool hosts_remote(const struct hosts *hosts)
{
	for (size_t i = 0; i < hosts->count; i++)
		if (!hosts->entries[i].local)
			return true;
	return false;
}

void hosts_keep_numbers(struct hosts *hosts, const struct opt_texts *known)
{
	for (size_t i = 0; i < hosts->count; i++) {
		struct host *host = &hosts->entries[i];

		if (host->number[0] && opt_texts_contain(known, host->number) &&
		    !opt_texts_contain(known, host->name)) {
			free(host->name);
			host->name = xstrdup(host->number);
		}
	}
}

void host_release(struct host *host)
{
	texts_free(host->identities, host->identity_count);
	texts_free(host->certificates, host->certificate_count);
	texts_free(host->known_hosts, host->known_hosts_count);
	texts_free(host->global_known_hosts, host->global_known_hosts_count);
	texts_free(host->env, host->env_count);
	free(host->name);
	free(host->written);
	free(host->ssh_config_file);
	free(host->address);
	free(host->user);
	free(host->bind_address);
	free(host->identity_agent);
	free(host->public_key_algorithms);
	free(host->host_key_alias);
	free(host->host_key);
	free(host->host_key_algorithms);
	free(host->proxy_jump);
	free(host->proxy_command);
	free(host->control_path);
	free(host->network);
	free(host->data_addr);
	json_free(host->public_ports);
	free(host->ports);
	free(host->group);
	free(host->python);
	free(host->data_dir);
	free(host->gpus);
	*host = (struct host){ 0 };
}

void hosts_release(struct hosts *hosts)
{
	for (size_t i = 0; i < hosts->count; i++)
		host_release(&hosts->entries[i]);
	free(hosts->entries);
	free(hosts->index);
	*hosts = (struct hosts){ 0 };
}
