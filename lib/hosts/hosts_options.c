/* Settings of one host: the keys of a hosts file, and their defaults. */
#include <arpa/inet.h>
#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/config/variable.h"
#include "lib/hosts/hosts.h"
#include "lib/hosts/hosts_entry.h"
#include "lib/hosts/ssh_config.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"

enum { MOST_GPUS = 1023 };

struct host_options {
	bool local, ssh_config, identities_only, agent_only, hash_known_hosts;
	char *address, *user, *network, *data_addr, *host_key, *host_key_alias, *group, *python;
	char *owner_hours, *owner_cpu, *data_dir, *ports;
	char *proxy_jump, *proxy_command, *bind_address, *identity_agent, *control_path;
	char *host_key_algorithms, *public_key_algorithms, *ssh_config_file;
	struct opt_counts gpus;
	size_t port, slots, owner_gpu_bytes;
	int host_key_check, address_family, client;
	double connect_timeout_s, owner_idle_s, share;
};

const char *const host_check_words[] = {
	[HOST_KEY_STRICT] = "strict",
	[HOST_KEY_ACCEPT_NEW] = "accept-new",
	[HOST_KEY_NO_CHECK] = "no",
	NULL,
};

const char *const host_client_words[] = {
	[HOST_CLIENT_AUTO] = "auto",	   [HOST_CLIENT_LIBSSH2] = "libssh2",
	[HOST_CLIENT_OPENSSH] = "openssh", [HOST_CLIENT_SRUN] = "srun",
	[HOST_CLIENT_MPIRUN] = "mpirun",   NULL,
};

static const char *const family_words[] = { "any", "inet", "inet6", NULL };
static const int families[] = { AF_UNSPEC, AF_INET, AF_INET6 };

#define AT(field) offsetof(struct host_options, field)

static const struct opt host_table[] = {
	{ "local", OPT_BOOL, AT(local), "no", "run on this machine, without SSH" },
	{ "address", OPT_TEXT, AT(address), "",
	  "address to connect to; defaults to the host name" },
	{ "port", OPT_COUNT, AT(port), "22", "SSH port", .min = 1, .max = 65535 },
	{ "user", OPT_TEXT, AT(user), "", "SSH user name; defaults to the local user" },
	{ "slots", OPT_COUNT, AT(slots), "1", "number of workers to start on the host", .min = 1,
	  .max = HOST_SLOTS },
	{ "share", OPT_REAL, AT(share), "1",
	  "relative part of a script's batches that each slot takes", .min = 1e-3, .max = 1e6 },
	{ "network", OPT_TEXT, AT(network), "",
	  "interface or subnet for training traffic, such as ib0 or 10.0.0.0/24" },
	{ "ports", OPT_TEXT, AT(ports), "",
	  "ports that are open to the other hosts, such as 40000-40100" },
	{ "data_addr", OPT_TEXT, AT(data_addr), "", "IP address for training traffic" },
	{ "proxy_jump", OPT_TEXT, AT(proxy_jump), "", "jump hosts, as user@host:port[,...]" },
	{ "host_key", OPT_TEXT, AT(host_key), "",
	  "pinned host key: ssh-ed25519 AAAA... or SHA256:..." },
	{ "host_key_alias", OPT_TEXT, AT(host_key_alias), "", "name to look up in known_hosts" },
	{ "host_key_check", OPT_CHOICE, AT(host_key_check), "strict",
	  "policy for unknown host keys", .choices = host_check_words },
	{ "identities_only", OPT_BOOL, AT(identities_only), "no",
	  "offer only the configured keys, not all agent keys" },
	{ "agent_only", OPT_BOOL, AT(agent_only), "no", "use only SSH agent keys, not key files" },
	{ "identity_agent", OPT_TEXT, AT(identity_agent), "", "SSH agent socket, or 'none'" },
	{ "public_key_algorithms", OPT_TEXT, AT(public_key_algorithms), "",
	  "comma-separated algorithms for public key login" },
	{ "host_key_algorithms", OPT_TEXT, AT(host_key_algorithms), "",
	  "comma-separated host key algorithms" },
	{ "hash_known_hosts", OPT_BOOL, AT(hash_known_hosts), "no",
	  "hash host names added to known_hosts" },
	{ "address_family", OPT_CHOICE, AT(address_family), "any",
	  "connect over IPv4, IPv6 or either", .choices = family_words },
	{ "bind_address", OPT_TEXT, AT(bind_address), "", "source address of the SSH connection" },
	{ "proxy_command", OPT_TEXT, AT(proxy_command), "",
	  "command to connect through, like ProxyCommand" },
	{ "control_path", OPT_TEXT, AT(control_path), "",
	  "control socket of a shared SSH connection" },
	{ "ssh.client", OPT_CHOICE, AT(client), "auto", "client used to connect to the host",
	  .choices = host_client_words },
	{ "ssh_config", OPT_BOOL, AT(ssh_config), "yes", "apply the OpenSSH client configuration" },
	{ "ssh_config_file", OPT_TEXT, AT(ssh_config_file), "",
	  "file to read instead of the usual SSH configuration" },
	{ "connect_timeout", OPT_SECONDS, AT(connect_timeout_s), "10s",
	  "timeout for connecting and logging in", .min = 0.1, .max = 3600 },
	{ "group", OPT_TEXT, AT(group), "", "site or rack that the host belongs to" },
	{ "python", OPT_TEXT, AT(python), "", "Python interpreter for training scripts" },
	{ "data_dir", OPT_TEXT, AT(data_dir), "",
	  "directory of the host's own data files, for data.where: hosts" },
	{ "gpus", OPT_COUNTS, AT(gpus), "", "indices of the GPUs to use, such as [0, 2]",
	  .max = MOST_GPUS },
	{ "owner.hours", OPT_TEXT, AT(owner_hours), "",
	  "hours when jobs may run, such as 19:00-08:00" },
	{ "owner.cpu", OPT_TEXT, AT(owner_cpu), "",
	  "run jobs only while other programs use less CPU than this, such as 25%" },
	{ "owner.gpu", OPT_BYTES, AT(owner_gpu_bytes), "0",
	  "run jobs only while other programs use at most this much GPU memory, such as 200MiB" },
	{ "owner.idle", OPT_SECONDS, AT(owner_idle_s), "0s",
	  "required time without user input before jobs run" },
	{ 0 },
};

/* Keys without a row: a text or a list of texts, and names that the user chooses. */
static const char *const other_keys[] = { "identity",	 "certificate",
					  "known_hosts", "global_known_hosts",
					  "env",	 "ssh",
					  "owner",	 "public_ports" };

bool hosts_options_has(const char *key)
{
	for (size_t i = 0; i < ARRAY_SIZE(other_keys); i++)
		if (strcmp(key, other_keys[i]) == 0)
			return true;
	return recipe_option(host_table, key) != NULL;
}

/* The values of a text or list setting, "~" expanded, "none" left out. */
static void take_paths(struct settings *given, const char *key, char ***list, size_t *count)
{
	struct setting *entry = settings_find(given, key);

	for (size_t i = 0; entry && i < entry->count; i++)
		if (strcmp(entry->values[i], "none") != 0)
			ARRAY_APPEND(*list, *count, path_expand(entry->values[i]));
}

/* True if a text can stand in double quotes for a shell, whatever the login shell is. */
static bool is_plain(const char *text)
{
	return !strpbrk(text, "'\"`$\\!\n");
}

static void take_env(struct settings *given, struct host *host, struct problems *problems)
{
	for (size_t i = 0; i < given->count; i++) {
		struct setting *entry = &given->entries[i];
		const char *name = entry->key + strlen("env.");

		if (strncmp(entry->key, "env.", strlen("env.")) != 0)
			continue;
		if (!name[0] || name[variable_name_length(name)] || entry->kind != SETTING_SCALAR)
			problems_add(problems, entry->place,
				     "env: invalid entry '%s'; expected NAME: VALUE", name);
		else if (!is_plain(entry->values[0]))
			problems_add(problems, entry->value_location,
				     "env: the value of '%s' must not contain quotes, $, `, !, \\ "
				     "or newlines",
				     name);
		else
			ARRAY_APPEND(host->env, host->env_count,
				     xasprintf("%s=%s", name, entry->values[0]));
	}
}

static uint64_t port_number(const char *text) /* 0: invalid */
{
	uint64_t port;

	if (text[0] == '0' || text[strspn(text, "0123456789")] ||
	    units_count(&port, text, IGNORE_ERROR) < 0)
		return 0;
	return port <= UINT16_MAX ? port : 0;
}

static void take_ports(struct settings *given, struct host *host, struct problems *problems)
{
	const struct setting *first = settings_first(given, "public_ports");
	struct buf ports = { 0 };

	for (size_t i = 0; i < given->count; i++) {
		struct setting *entry = &given->entries[i];
		const char *local = entry->key + strlen("public_ports.");
		uint64_t public;

		if (strncmp(entry->key, "public_ports.", strlen("public_ports.")) != 0)
			continue;
		entry->used = true;
		public = entry->kind == SETTING_SCALAR ? port_number(entry->values[0]) : 0;
		if (!public || !port_number(local))
			problems_add(problems, entry->place,
				     "public_ports: invalid entry '%s'; expected LOCAL: PUBLIC, "
				     "such as 29500: 41022",
				     local);
		host->public_ports = host->public_ports ? host->public_ports : json_object_new();
		json_add_count(host->public_ports, local, public);
		buf_addf(&ports, "%s%s", ports.length ? "," : "", local);
	}
	host->ports = ports.data;
	if (host->ports && json_size(host->public_ports) < host->slots)
		problems_add(problems, first->place,
			     "public_ports: each of the %zu slots needs a port", host->slots);
}

static bool is_address(const char *text)
{
	unsigned char room[sizeof(struct in6_addr)];

	return inet_pton(AF_INET, text, room) == 1 || inet_pton(AF_INET6, text, room) == 1;
}

/* Linux allows 15 characters. A first letter distinguishes a name from a mistyped subnet. */
static bool is_interface(const char *text)
{
	return isalpha((unsigned char)text[0]) && strlen(text) <= 15 && !strpbrk(text, "/, \t\n") &&
	       !is_address(text);
}

static bool is_network(const char *text)
{
	const char *slash = strchr(text, '/');
	SCOPED_FREE char *address = xstrndup(text, slash ? (size_t)(slash - text) : 0);
	bool wide = strchr(address, ':') != NULL;
	uint64_t bits;

	return slash && is_address(address) && units_count(&bits, slash + 1, IGNORE_ERROR) == 0 &&
	       bits <= (wide ? 128 : 32);
}

static void hosts_options_report(struct problems *problems, const struct settings *given,
				 const char *key, const char *reason, const char *value)
{
	const struct setting *entry = settings_find(given, key);
	struct location nowhere = { .file = "hosts" };

	problems_add(problems, entry ? entry->value_location : nowhere, "%s: '%s' %s", key, value,
		     reason);
}

static void check_gpus(const struct opt_counts *gpus, const struct settings *given,
		       struct problems *problems)
{
	const struct setting *entry = settings_find(given, "gpus");

	if (entry && entry->kind != SETTING_LIST)
		problems_add(problems, entry->value_location,
			     "gpus: expected a list of GPU indices, such as [0, 1]");
	for (size_t i = 0; i < gpus->count; i++)
		for (size_t k = 0; k < i; k++)
			if (gpus->values[i] == gpus->values[k])
				problems_add(problems, entry->value_location,
					     "gpus: GPU %zu is listed twice", gpus->values[i]);
}

/* Relative paths are refused, because they would start at the script's directory, which differs
 * between hosts. */
static bool is_program(const char *text)
{
	return is_plain(text) && (text[0] == '/' || strncmp(text, "~/", 2) == 0 ||
				  (text[0] != '~' && !strchr(text, '/')));
}

static void check_texts(const struct host_options *options, const struct settings *given,
			struct problems *problems)
{
	const char *key = options->host_key;
	const char *colon = options->address ? strchr(options->address, ':') : NULL;

	if (colon && port_number(colon + 1) && !options->proxy_command)
		hosts_options_report(problems, given, "address",
				     "includes a port; move it to the key 'port'",
				     options->address);
	if (options->python && !is_program(options->python))
		hosts_options_report(problems, given, "python",
				     "must be a command name such as python3, or a path that "
				     "starts with / or ~/ and has no special characters",
				     options->python);

	if (options->network && !is_network(options->network) && !is_interface(options->network))
		hosts_options_report(problems, given, "network",
				     "is not a valid subnet; use CIDR notation, such as "
				     "10.0.0.0/24, or the name of an interface",
				     options->network);
	if (key && strncmp(key, "SHA256:", 7) != 0 && !strchr(key, ' '))
		hosts_options_report(problems, given, "host_key",
				     "is not a valid host key; use 'TYPE BASE64' as in "
				     "known_hosts, or 'SHA256:...'",
				     key);
}

/* `public_ports` takes priority, because `ports` may be a default for all hosts. */
static void take_range(const char *range, struct host *host, const struct settings *given,
		       struct problems *problems)
{
	unsigned low, high;

	sock_ports(range, &low, &high);
	if (!sock_is_port_range(range))
		hosts_options_report(problems, given, "ports",
				     "is not a port or a range such as 40000-40100", range);
	else if (!host->ports && low > 0 && high - low + 1 < host->slots)
		hosts_options_report(problems, given, "ports", "must include a port for each slot",
				     range);
	else if (!host->ports)
		host->ports = xstrdup(range);
}

/* Takes identities, known hosts and variables; the rows of the table read the other texts. */
static void take_other(struct setting *entry, struct problems *problems)
{
	static const char *const taken[] = { "identity",	   "certificate", "known_hosts",
					     "global_known_hosts", "env.*",	  NULL };

	if (!path_matches(entry->key, taken, 0))
		return;
	entry->used = true;
	for (size_t i = 0; i < entry->count; i++)
		if (!setting_is_text(entry->values[i]))
			problems_add(problems, entry->value_location,
				     "%s: the value contains a control character", entry->key);
}

/* Reads the settings, from the hosts file as from ssh_config. */
static void read_options(struct host_options *options, struct host *host, struct settings *given,
			 struct problems *problems)
{
	SCOPED(settings_release) struct settings known = { 0 };
	struct location nowhere = { .file = "hosts" };

	opt_read(host_table, given, "", options, &known, problems);
	host->slots = options->slots;
	take_ports(given, host, problems);
	if (options->ports)
		take_range(options->ports, host, given, problems);
	for (size_t i = 0; i < ARRAY_SIZE(other_keys); i++)
		settings_add(&known, other_keys[i], SETTING_SECTION, nowhere);
	for (size_t i = 0; i < given->count; i++)
		take_other(&given->entries[i], problems);
	settings_report_unused(given, &known, problems);
	check_texts(options, given, problems);
	check_gpus(&options->gpus, given, problems);
	take_env(given, host, problems);
	take_paths(given, "identity", &host->identities, &host->identity_count);
	take_paths(given, "certificate", &host->certificates, &host->certificate_count);
	take_paths(given, "known_hosts", &host->known_hosts, &host->known_hosts_count);
	take_paths(given, "global_known_hosts", &host->global_known_hosts,
		   &host->global_known_hosts_count);
}

static void read_owner(struct owner *owner, const struct host_options *options,
		       const struct settings *given, struct problems *problems)
{
	const struct setting *hours = settings_find(given, "owner.hours");
	const struct setting *cpu = settings_find(given, "owner.cpu");
	const struct setting *gpu = settings_find(given, "owner.gpu");
	struct error err;

	owner->given = hours || cpu || gpu || settings_find(given, "owner.idle") ||
		       settings_find(given, "owner");
	owner->idle_s = options->owner_idle_s;
	owner->gpu_bytes = gpu && !options->owner_gpu_bytes ? 1 : options->owner_gpu_bytes;
	if (options->owner_hours && owner_read_hours(owner, options->owner_hours, &err) < 0)
		problems_add(problems, hours->value_location, "owner.hours: %s", err.text);
	if (options->owner_cpu && owner_read_cpu(owner, options->owner_cpu, &err) < 0)
		problems_add(problems, cpu->value_location, "owner.cpu: %s", err.text);
}

/* As CUDA_VISIBLE_DEVICES has them. */
static char *gpus_text(const struct opt_counts *gpus)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < gpus->count; i++)
		buf_addf(&text, "%s%zu", i ? "," : "", gpus->values[i]);
	return buf_take(&text);
}

static char *expand_path(const char *text)
{
	return text ? path_expand(text) : NULL;
}

/* The proxy that is given first counts, even if it is "none": a host's own one precedes that of its
 * group, which precedes that of ssh_config. */
static void take_proxy(struct host *host, struct host_options *options,
		       const struct settings *given)
{
	const struct setting *jump = settings_find(given, "proxy_jump");
	const struct setting *command = settings_find(given, "proxy_command");
	bool jumps = jump && (!command || jump < command);
	char **text = jumps ? &options->proxy_jump : &options->proxy_command;

	if (*text && strcasecmp(*text, "none") != 0)
		*(jumps ? &host->proxy_jump : &host->proxy_command) = TAKE(*text);
}

static void take_ssh(struct host *host, struct host_options *options, const struct settings *given)
{
	host->address = options->address ? TAKE(options->address) : xstrdup(host->name);
	host->user = options->user ? TAKE(options->user) : ssh_login_name();
	host->port = (uint16_t)options->port;
	host->address_family = families[options->address_family];
	host->bind_address = TAKE(options->bind_address);
	host->agent_only = options->agent_only;
	host->identities_only = options->identities_only;
	host->identity_agent = expand_path(options->identity_agent);
	host->public_key_algorithms = TAKE(options->public_key_algorithms);
	host->hash_known_hosts = options->hash_known_hosts;
	host->host_key_alias = TAKE(options->host_key_alias);
	host->host_key = TAKE(options->host_key);
	host->host_key_check = (enum host_key_check)options->host_key_check;
	host->host_key_algorithms = TAKE(options->host_key_algorithms);
	host->control_path = expand_path(options->control_path);
	host->ssh_config_file = expand_path(options->ssh_config_file);
	host->client = (enum host_client)options->client;
	host->connect_timeout_s = options->connect_timeout_s;
	take_proxy(host, options, given);
}

void hosts_options_read(struct host *host, struct settings *given, struct problems *problems)
{
	struct host_options options = { 0 };

	read_options(&options, host, given, problems);
	if (options.data_addr && !is_address(options.data_addr))
		hosts_options_report(problems, given, "data_addr", "is not an IP address",
				     options.data_addr);
	host->local = options.local;
	host->one_slot = !settings_find(given, "slots");
	host->share = settings_find(given, "share") ? options.share : 0;
	host->network = TAKE(options.network);
	host->data_addr = TAKE(options.data_addr);
	host->group = TAKE(options.group);
	host->python = TAKE(options.python);
	host->data_dir = host->local && options.data_dir && options.data_dir[0] != '~'
				 ? path_absolute(options.data_dir)
				 : TAKE(options.data_dir);
	if (settings_find(given, "gpus"))
		host->gpus = gpus_text(&options.gpus);
	read_owner(&host->owner, &options, given, problems);
	if (!host->local)
		take_ssh(host, &options, given);
	opt_release(host_table, &options);
}
