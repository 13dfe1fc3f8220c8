/* An entry is a links.json in which each host's name is a digest of its identity. It is named after
 * the digest of those names and its quality, and its modification time is that of the measurement.
 */
#include "lib/provision/links_cache.h"

#include <dirent.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/provision/connection/routes.h"
#include "lib/ssh/ssh_known.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/digest_cache.h"
#include "lib/system/file.h"

enum { ENTRIES = 16, ENTRY_BYTES = 4 << 20, DIGITS = 16 };

/* Entries without this format may come from unfinished probes. */
enum { FORMAT = 2 };

struct cached {
	char *path;
	double age_s;
};

static char *short_digest(const struct buf *text)
{
	char hex[DIGEST_HEX];

	digest_bytes(hex, text->data, text->length);
	return xstrndup(hex, DIGITS);
}

/* Digests everything that selects the machine and the network interface. A host without SSH belongs
 * to this machine or its cluster. Returns NULL if the machine is not known. Caller frees. */
static char *host_identity(const struct host *host)
{
	struct utsname here = { 0 };
	bool has_ssh = !host->local && host->client != HOST_CLIENT_SRUN &&
		       host->client != HOST_CLIENT_MPIRUN;
	SCOPED_FREE char *keys = has_ssh ? ssh_known_identity(host) : NULL;
	const char *machine = !has_ssh && uname(&here) == 0 ? here.nodename : keys;
	const char *parts[] = { machine,	  host->address,
				host->proxy_jump, host->proxy_command,
				host->network,	  host->data_addr };
	SCOPED_BUF struct buf text = { 0 };

	buf_addf(&text, "%d", host->port);
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		buf_addf(&text, "\n%s", parts[i] ? parts[i] : "");
	if (host->ports && !host->public_ports)
		buf_addf(&text, "\n%s", host->ports);
	return machine ? short_digest(&text) : NULL;
}

/* Renames a host, and its segments "NAME.up" and "NAME.down". */
static void rename_host(struct links *links, size_t host, const char *name)
{
	size_t length = strlen(links->names[host]);

	for (size_t i = 0; i < links->segment_count; i++) {
		char *old = links->segments[i].name;

		if (strncmp(old, links->names[host], length) != 0 ||
		    (strcmp(old + length, ".up") != 0 && strcmp(old + length, ".down") != 0))
			continue;
		links->segments[i].name = xasprintf("%s%s", name, old + length);
		free(old);
	}
	free(links->names[host]);
	links->names[host] = xstrdup(name);
}

/* False if two hosts have the same identity, or if the measurement is unfinished. */
static bool is_usable(const struct links *links)
{
	for (size_t host = 0; host < links->hosts; host++)
		if (links_find(links, links->names[host]) != host)
			return false;
	return !links->incomplete && links_have_all_rates(links);
}

static int by_age(const void *left, const void *right)
{
	const struct cached *a = left, *b = right;

	return numbers_compare(&a->age_s, &b->age_s);
}

/* Lists the entries, latest first. One from the future counts as old. */
static struct cached *list_entries(const char *dir, size_t *count)
{
	SCOPED_DIR DIR *listing = dir ? opendir(dir) : NULL;
	struct cached *entries = NULL;
	struct dirent *file;

	*count = 0;
	while (listing && (file = readdir(listing))) {
		SCOPED_FREE char *path = path_join(dir, file->d_name);
		struct file_stamp stamp;

		if (strspn(file->d_name, "0123456789abcdef") != DIGITS || file->d_name[DIGITS] ||
		    file_stamp_read(&stamp, path, IGNORE_ERROR) < 0)
			continue;
		ARRAY_APPEND(entries, *count,
			     (struct cached){ TAKE(path),
					      fabs(clock_wall() - (double)stamp.mtime_ns / 1e9) });
	}
	if (*count > 0)
		qsort(entries, *count, sizeof(*entries), by_age);
	return entries;
}

static void remove_old_entries(const char *dir)
{
	size_t count;
	SCOPED_FREE struct cached *entries = list_entries(dir, &count);

	for (size_t i = 0; i < count; i++) {
		if (i >= ENTRIES || entries[i].age_s > LINKS_CACHE_LIFETIME_S)
			unlink(entries[i].path);
		free(entries[i].path);
	}
}

static void write_entry(const struct links *links, const char *dir, const char *network,
			enum links_quality quality)
{
	SCOPED_JSON struct json *json = links_json(links);
	SCOPED_BUF struct buf names = { 0 }, text = { 0 };
	SCOPED_FREE char *name = NULL, *path = NULL;

	for (size_t i = 0; i < links->hosts; i++)
		buf_addf(&names, "%s\n", links->names[i]);
	buf_addf(&names, "%d%s", (int)quality, network);
	name = short_digest(&names);
	path = path_join(dir, name);
	json_add_count(json, "format", FORMAT);
	json_add_text(json, "network", network);
	json_add_count(json, "quality", quality);
	json_print(json, 0, &text);
	if (text.length <= ENTRY_BYTES && dir_make(dir, IGNORE_ERROR) == 0 &&
	    file_write_unsynced(path, text.data, text.length, IGNORE_ERROR) == 0)
		remove_old_entries(dir);
}

void links_cache_store(const struct links *links, const struct hosts *hosts,
		       const struct routes *routes, enum links_quality quality)
{
	SCOPED_FREE char *dir = cache_path("links", "", IGNORE_ERROR);
	SCOPED(links_release) struct links copy = { 0 };
	size_t renamed = 0;

	links_copy(&copy, links);
	free(copy.compute_s);
	copy.compute_s = NULL;
	for (size_t i = 0; i < copy.hosts; i++)
		copy.machines[i] = link_host_unknown;
	for (size_t i = 0; i < hosts->count; i++) {
		size_t host = links_find(links, hosts->entries[i].name);
		SCOPED_FREE char *identity = host_identity(&hosts->entries[i]);

		if (identity && host < links->hosts) {
			rename_host(&copy, host, identity);
			renamed++;
		}
	}
	if (dir && renamed == links->hosts && is_usable(&copy))
		write_entry(&copy, dir, routes_network(routes), quality);
}

/* The measurement that a caller wants. */
struct links_query {
	const struct hosts *hosts;
	const struct opt_texts *identities;
	const struct routes *routes;
	enum links_quality least;
};

static bool read_entry(struct links *out, const char *path, const struct links_query *query)
{
	SCOPED_JSON struct json *json = file_read_json(path, ENTRY_BYTES);
	struct links all = { 0 }, selected = { 0 };
	bool found = json_get_count(json, "format", 0) == FORMAT &&
		     json_get_count(json, "quality", LINKS_BRIEF) >= query->least &&
		     links_from_json(&all, json, IGNORE_ERROR) == 0 &&
		     links_select(&selected, &all, (const char *const *)query->identities->values,
				  query->identities->count, IGNORE_ERROR) == 0 &&
		     is_usable(&selected);

	for (size_t i = 0; found && i < selected.hosts; i++)
		rename_host(&selected, i, query->hosts->entries[i].name);
	found = found && routes_match(query->routes, &selected, json_get_text(json, "network"));
	if (found)
		*out = selected;
	else
		links_release(&selected);
	links_release(&all);
	return found;
}

static bool identify_hosts(struct opt_texts *identities, const struct hosts *hosts)
{
	while (identities->count < hosts->count) {
		SCOPED_FREE char *identity = host_identity(&hosts->entries[identities->count]);

		if (!identity)
			return false;
		opt_texts_add(identities, identity);
	}
	return true;
}

double links_cache_load(struct links *out, const struct hosts *hosts, const struct routes *routes,
			double max_age_s, enum links_quality least)
{
	SCOPED_FREE char *dir = cache_path("links", "", IGNORE_ERROR);
	SCOPED(opt_texts_release) struct opt_texts identities = { 0 };
	size_t count;
	SCOPED_FREE struct cached *entries = list_entries(dir, &count);
	const struct links_query query = { hosts, &identities, routes, least };
	double age_s = -1;

	for (size_t i = 0; i < count; i++) {
		if (age_s < 0 && entries[i].age_s <= max_age_s &&
		    identify_hosts(&identities, hosts) && read_entry(out, entries[i].path, &query))
			age_s = entries[i].age_s;
		free(entries[i].path);
	}
	return age_s;
}
