/* Reads hosts from a YAML file, an MPI host file, "a:4,b:4", "local:N", "slurm" or "mpirun". */
#include "lib/hosts/hosts.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "lib/config/yaml.h"
#include "lib/hosts/allocation.h"
#include "lib/hosts/host_names.h"
#include "lib/hosts/hosts_entry.h"
#include "lib/hosts/ssh_resolver.h"
#include "lib/stream/decode.h"
#include "lib/system/file.h"

/* A spec that looks like a file is never taken for a host, even if the file is missing. */
static bool is_path(const char *spec)
{
	static const char *const ends[] = { ".yaml", ".yml", ".txt", ".hosts", ".conf" };
	static const char *const names[] = { "hosts", "hostfile", "hostlist", "machinefile" };
	size_t length = strlen(spec);

	for (size_t i = 0; i < ARRAY_SIZE(ends); i++)
		if (length > strlen(ends[i]) &&
		    strcmp(spec + length - strlen(ends[i]), ends[i]) == 0)
			return true;
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcmp(spec, names[i]) == 0)
			return true;
	return strchr(spec, '/') || file_exists(spec);
}

/* Colon after the name, which may be "[2001:db8::5]"; NULL if there is none. */
static const char *find_colon(const char *item)
{
	const char *bracket = strrchr(item, ']');

	return strrchr(bracket ? bracket : item, ':');
}

/* "aa", "user@aa", "aa:4", "node[1-4]:2", "local:4"; `what` follows the colon. */
static void add_inline(struct hosts *hosts, const char *item, const char *what,
		       struct location place, struct problems *problems)
{
	const char *colon = find_colon(item);
	SCOPED_FREE char *name = xstrndup(item, colon ? (size_t)(colon - item) : strlen(item));
	struct settings given = { 0 };

	if (colon && strchr(name, ':') && !strchr(name, ']')) {
		problems_add(problems, place,
			     "'%s' is ambiguous: the part after the last colon could be part of an "
			     "IPv6 address or the %s; write [ADDRESS] or [ADDRESS]:%s",
			     item, what, strcmp(what, "port") == 0 ? "PORT" : "SLOTS");
		return;
	}
	if (colon)
		settings_set(&given, what, colon + 1, place);
	if (strcasecmp(name, "local") == 0 && strcmp(what, "slots") == 0)
		settings_set(&given, "local", "yes", place);
	else if (hosts->client)
		settings_set(&given, "ssh.client", host_client_words[hosts->client], place);
	hosts_add(hosts, name, place, &given, problems);
	settings_release(&given);
}

/* An inline form is short: the first problem is the error. */
static int first_problem(struct problems *problems, struct error *err)
{
	const char *text = buf_text(&problems->text);
	int status = 0;

	if (problems->count)
		status = error_set(err, "%.*s", (int)strcspn(text, "\n"), text);
	problems_release(problems);
	return status;
}

static int read_inline(struct hosts *hosts, const char *spec, struct error *err)
{
	SCOPED_FREE char *copy = xstrdup(spec);
	char *next = copy;
	SCOPED_FREE char *label = xasprintf("hosts '%s'", spec);
	struct location place = { .file = label };
	struct problems problems = { 0 };

	hosts->adds_up = true;
	while (next)
		add_inline(hosts, host_names_cut(&next), "slots", place, &problems);
	return first_problem(&problems, err);
}

/* `file` has the text of the file that the spec names; NULL: it is an inline form. */
static int read_spec(struct hosts *hosts, const char *spec, const struct buf *file,
		     struct problems *problems, struct error *err)
{
	return file ? hosts_read_text(hosts, file, spec, problems, err)
		    : read_inline(hosts, spec, err);
}

/* Reads all names first, to ask ssh for them in parallel. */
static void ask_for_all(struct ssh_resolver *resolver, const char *spec, const struct buf *file)
{
	struct hosts names = { .resolver = resolver, .only_names = true };
	struct problems ignored = { 0 }; /* reported again later */
	struct error err;

	if (!ssh_resolver_batches(resolver))
		return;
	(void)read_spec(&names, spec, file, &ignored, &err);
	ssh_resolver_run(resolver);
	problems_release(&ignored);
	hosts_release(&names);
}

static int load_spec(struct hosts *out, const char *spec, enum host_client client,
		     struct problems *problems, struct error *err)
{
	struct ssh_resolver resolver = { 0 };
	struct hosts hosts = { .resolver = &resolver, .client = client };
	struct problems found = { 0 };
	bool local = strcasecmp(spec, "local") == 0 || strncasecmp(spec, "local:", 6) == 0;
	SCOPED_BUF struct buf text = { 0 };
	struct buf *file = !local && is_path(spec) ? &text : NULL;
	int status;

	if (file && decode_file(file, spec, YAML_BYTES, err) < 0)
		return -1;
	ssh_resolver_open(&resolver);
	ask_for_all(&resolver, spec, file);
	status = read_spec(&hosts, spec, file, &found, err);
	if (problems_move(problems, &found, spec, err) < 0)
		status = -1;
	hosts.resolver = NULL;
	if (status == 0)
		*out = hosts;
	else
		hosts_release(&hosts);
	ssh_resolver_release(&resolver);
	return status;
}

int hosts_load(struct hosts *out, const char *spec, struct problems *problems, struct error *err)
{
	enum host_client client = strcasecmp(spec, "slurm") == 0    ? HOST_CLIENT_SRUN
				  : strcasecmp(spec, "mpirun") == 0 ? HOST_CLIENT_MPIRUN
								    : HOST_CLIENT_AUTO;
	SCOPED_FREE char *job = NULL;

	if (!client || is_path(spec))
		return load_spec(out, spec, HOST_CLIENT_AUTO, problems, err);
	job = client == HOST_CLIENT_SRUN ? allocation_slurm(err) : allocation_any(err);
	return job ? load_spec(out, job, client, problems, err) : -1;
}

int host_target(struct host *out, const char *target, struct error *err)
{
	struct ssh_resolver resolver = { 0 };
	struct hosts one = { .resolver = &resolver };
	struct problems problems = { 0 };
	struct location place = { .file = target };
	int status;

	ssh_resolver_open(&resolver);
	add_inline(&one, target, "port", place, &problems);
	status = first_problem(&problems, err);
	if (status == 0 && one.count == 1) {
		*out = one.entries[0];
		one.count = 0;
	} else if (status == 0) {
		status = error_set(err, "expected a single host, got '%s'", target);
	}
	hosts_release(&one);
	ssh_resolver_release(&resolver);
	return status;
}

size_t hosts_slots(const struct hosts *hosts)
{
	size_t slots = 0;

	for (size_t i = 0; i < hosts->count; i++)
		slots += hosts->entries[i].slots;
	return slots;
}

static void hosts_print_text(struct buf *out, const char *key, const char *text)
{
	if (!text)
		return;
	buf_addf(out, "    %s: ", key);
	setting_quote(out, text);
	buf_addf(out, "\n");
}

static void print_list(struct buf *out, const char *key, char *const *texts, size_t count)
{
	if (count == 0)
		return;
	buf_addf(out, "    %s: [", key);
	for (size_t i = 0; i < count; i++) {
		buf_addf(out, i ? ", " : "");
		setting_quote(out, texts[i]);
	}
	buf_addf(out, "]\n");
}

const char *host_family_word(const struct host *host)
{
	return host->address_family == AF_INET	  ? "inet"
	       : host->address_family == AF_INET6 ? "inet6"
						  : "any";
}

static void print_ssh(const struct host *host, struct buf *out)
{
	static const char *const checks[] = { [HOST_KEY_STRICT] = "strict",
					      [HOST_KEY_ACCEPT_NEW] = "accept-new",
					      [HOST_KEY_NO_CHECK] = "no" };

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
	buf_addf(out, "    host_key_check: %s\n", checks[host->host_key_check]);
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

static void hosts_print_owner(const struct host *host, struct buf *out)
{
	if (!host->owner.given)
		return;
	buf_addf(out, "    owner: {");
	owner_print(&host->owner, out);
	buf_addf(out, "}\n");
}

void hosts_print(const struct hosts *hosts, struct buf *out)
{
	buf_addf(out, "hosts:\n");
	for (size_t i = 0; i < hosts->count; i++) {
		const struct host *host = &hosts->entries[i];

		buf_addf(out, "  - name: ");
		setting_quote(out, host->name);
		buf_addf(out, "\n");
		if (host->local)
			buf_addf(out, "    local: yes\n");
		else
			print_ssh(host, out);
		buf_addf(out, "    slots: %zu\n", host->slots);
		hosts_print_text(out, "network", host->network);
		hosts_print_text(out, "data_addr", host->data_addr);
		hosts_print_text(out, "group", host->group);
		hosts_print_text(out, "python", host->python);
		hosts_print_text(out, "data_dir", host->data_dir);
		if (host->gpus)
			buf_addf(out, "    gpus: [%s]\n", host->gpus);
		hosts_print_owner(host, out);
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

bool hosts_remote(const struct hosts *hosts)
{
	for (size_t i = 0; i < hosts->count; i++)
		if (!hosts->entries[i].local)
			return true;
	return false;
}

static void release_texts(char **texts, size_t count)
{
	for (size_t i = 0; i < count; i++)
		free(texts[i]);
	free(texts);
}

void host_release(struct host *host)
{
	release_texts(host->identities, host->identity_count);
	release_texts(host->certificates, host->certificate_count);
	release_texts(host->known_hosts, host->known_hosts_count);
	release_texts(host->global_known_hosts, host->global_known_hosts_count);
	release_texts(host->env, host->env_count);
	free(host->name);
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
