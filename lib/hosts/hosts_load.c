/* Reads hosts from a YAML file, an MPI host file, "a:4,b:4", "local:N", "slurm" or "mpirun". */
#include "lib/hosts/hosts_load.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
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
	static const char *const names[] = { "?*.yaml",	    "?*.yml", "?*.txt",	  "?*.hosts",
					     "?*.conf",	    "hosts",  "hostfile", "hostlist",
					     "machinefile", NULL };

	return path_matches(spec, names, 0) || strchr(spec, '/') || file_exists(spec);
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
	SCOPED(settings_release) struct settings given = { 0 };

	if (colon && strchr(name, ':') && !strchr(name, ']')) {
		problems_add(problems, place,
			     "'%s' is ambiguous: the part after the last colon could be part of an "
			     "IPv6 address or the %s; write [ADDRESS] or [ADDRESS]:%s",
			     item, what, strcmp(what, "port") == 0 ? "PORT" : "SLOTS");
		return;
	}
	if (colon && strchr(name, '@') && strlen(colon + 1) >= 4 && strcmp(what, "slots") == 0) {
		problems_add(
			problems, place,
			"the number in '%s' would be a slot count; set a port in a hosts file or "
			"in ~/.ssh/config",
			item);
		return;
	}
	if (colon)
		settings_set(&given, what, colon + 1, place);
	if (strcasecmp(name, "local") == 0 && strcmp(what, "slots") == 0)
		settings_set(&given, "local", "yes", place);
	else if (hosts->client)
		settings_set(&given, "ssh.client", host_client_words[hosts->client], place);
	hosts_add(hosts, name, place, &given, problems);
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
static void ask_for_all(const struct hosts *hosts, const char *spec, const struct buf *file)
{
	struct ssh_resolver *resolver = hosts->resolver;
	struct hosts names = { .resolver = resolver,
			       .ssh_config_file = hosts->ssh_config_file,
			       .only_names = true };
	SCOPED(problems_release) struct problems ignored = { 0 }; /* reported again later */

	ssh_resolver_open(resolver, hosts->ssh_config_file);
	if (!ssh_resolver_batches(resolver))
		return;
	(void)read_spec(&names, spec, file, &ignored, IGNORE_ERROR);
	ssh_resolver_run(resolver);
	hosts_release(&names);
}

static int load_spec(struct hosts *out, const char *spec, enum host_client client,
		     struct problems *problems, struct error *err)
{
	SCOPED(ssh_resolver_release) struct ssh_resolver resolver = { 0 };
	struct hosts hosts = { .resolver = &resolver,
			       .ssh_config_file = getenv("DSTRAIN_SSH_CONFIG"),
			       .client = client };
	struct problems found = { 0 };
	bool local = strcasecmp(spec, "local") == 0 || strncasecmp(spec, "local:", 6) == 0;
	SCOPED_BUF struct buf text = { 0 };
	struct buf *file = !local && is_path(spec) ? &text : NULL;
	int status;

	if (file && decode_file(file, spec, YAML_BYTES, err) < 0)
		return -1;
	ask_for_all(&hosts, spec, file);
	status = read_spec(&hosts, spec, file, &found, err);
	if (problems_move(problems, &found, spec, err) < 0)
		status = -1;
	hosts.resolver = NULL;
	hosts.ssh_config_file = NULL;
	if (status == 0)
		*out = hosts;
	else
		hosts_release(&hosts);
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

int hosts_read_stored(struct hosts *hosts, const struct buf *text, const char *path,
		      struct error *err)
{
	struct problems problems = { 0 };
	int status = hosts_read_text(hosts, text, path, &problems, err);

	if (first_problem(&problems, err) == 0 && status == 0)
		return 0;
	hosts_release(hosts);
	return -1;
}

int hosts_load_stored(struct hosts *out, const char *path, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };

	*out = (struct hosts){ 0 };
	return decode_file(&text, path, YAML_BYTES, err) < 0
		       ? -1
		       : hosts_read_stored(out, &text, path, err);
}

/* Moves the only host to *out, unless `status` is an error. Releases `one` and `resolver`. */
static int take_only(struct host *out, struct hosts *one, struct ssh_resolver *resolver, int status)
{
	if (status == 0)
		*out = one->entries[--one->count];
	hosts_release(one);
	ssh_resolver_release(resolver);
	return status;
}

int host_resolve(struct host *out, const struct host *host, struct error *err)
{
	struct ssh_resolver resolver = { 0 };
	struct hosts one = { .resolver = &resolver };
	SCOPED_BUF struct buf text = { 0 };
	struct host copy = *host;

	hosts_print(&(struct hosts){ .entries = &copy, .count = 1 }, &text);
	return take_only(out, &one, &resolver, hosts_read_stored(&one, &text, host->name, err));
}

int host_target(struct host *out, const char *target, const char *config, struct error *err)
{
	struct ssh_resolver resolver = { 0 };
	struct hosts one = { .resolver = &resolver,
			     .ssh_config_file = config ? config : getenv("DSTRAIN_SSH_CONFIG") };
	struct problems problems = { 0 };
	int status;

	add_inline(&one, target, "port", (struct location){ .file = target }, &problems);
	status = first_problem(&problems, err);
	if (status == 0 && one.count != 1)
		status = error_set(err, "expected a single host, got '%s'", target);
	return take_only(out, &one, &resolver, status);
}
