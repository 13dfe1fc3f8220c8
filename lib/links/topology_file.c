/* Parses a topology file: YAML to the tree of racks and hosts. */
#include "lib/base/scoped.h"
#include "lib/links/topology.h"

#include <ctype.h>
#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/config/yaml.h"
#include "lib/links/links.h"

enum { SLOTS_MAX = 4096, NAME_MAX_LENGTH = 10 };

/* Payload part of the bytes on the wire: 1448 of each Ethernet frame of 1514. */
static const double payload = 1448.0 / 1514.0;

const char *const topology_direction_names[] = { "up", "down" };

struct reading {
	const struct settings *all; /* contents of the file, with keys from yaml_read_names */
	const char *file;
	struct topology *out;
	struct problems problems;
	size_t most_hosts;
	bool is_full; /* that limit was reported */
};

static int find_node(const struct reading *r, const char *name)
{
	for (size_t i = 0; i < r->out->count; i++)
		if (strcmp(r->out->nodes[i].name, name) == 0)
			return (int)i;
	return -1;
}

static bool topology_file_is_name(const char *name)
{
	size_t length = strlen(name);

	return length > 0 && length <= NAME_MAX_LENGTH && islower((unsigned char)name[0]) &&
	       strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == length;
}

static void report_full(struct reading *r, struct location place)
{
	if (!r->is_full)
		problems_add(&r->problems, place, "more than %zu hosts", r->most_hosts);
	r->is_full = true;
}

/* Returns its number, or -1 after reporting. */
static int add_node(struct reading *r, const char *name, bool is_rack, int parent,
		    struct location place)
{
	static const char *const taken[] = { "core", "ctl", "sw", "lo" };
	bool is_taken = find_node(r, name) >= 0;

	for (size_t i = 0; i < ARRAY_SIZE(taken); i++)
		is_taken |= strcmp(name, taken[i]) == 0;
	if (!topology_file_is_name(name))
		problems_add(&r->problems, place,
			     "invalid name '%s'; use a-z, 0-9 and -, and at most %d characters",
			     name, NAME_MAX_LENGTH);
	else if (is_taken)
		problems_add(&r->problems, place, "the name '%s' is already in use", name);
	else if (!is_rack && r->out->hosts == r->most_hosts)
		report_full(r, place);
	else {
		r->out->nodes = xgrow(r->out->nodes, r->out->count, sizeof(*r->out->nodes));
		r->out->nodes[r->out->count] = (struct topology_node){ .name = xstrdup(name),
								       .is_rack = is_rack,
								       .parent = parent,
								       .bytes_per_s = { NAN, NAN },
								       .slots = 1 };
		r->out->hosts += !is_rack;
		return (int)r->out->count++;
	}
	return -1;
}

/* Parses "h[1-4]": the length before the bracket, and the two numbers; false if it is no range. */
static bool read_range(const char *text, size_t *prefix, uint64_t *first, uint64_t *last)
{
	const char *open = strrchr(text, '['), *dash = open ? strchr(open, '-') : NULL;
	const char *close = dash ? strchr(dash, ']') : NULL;
	SCOPED_FREE char *low = NULL, *high = NULL;

	if (!close || close[1])
		return false;
	low = xstrndup(open + 1, (size_t)(dash - open) - 1);
	high = xstrndup(dash + 1, (size_t)(close - dash) - 1);
	*prefix = (size_t)(open - text);
	return units_count(first, low, IGNORE_ERROR) == 0 &&
	       units_count(last, high, IGNORE_ERROR) == 0;
}

/* Adds numbered hosts from `first`, up to the first invalid one. */
static void add_numbered(struct reading *r, const char *prefix, size_t length, uint64_t first,
			 uint64_t last, int rack, struct location place)
{
	for (uint64_t i = first; i <= last; i++) {
		SCOPED_FREE char *name =
			xasprintf("%.*s%llu", (int)length, prefix, (unsigned long long)i);
		int added = add_node(r, name, false, rack, place);

		if (added < 0)
			return;
	}
}

/* Adds a count of hosts (numbered after those so far), a range, or a host. */
static void add_member(struct reading *r, const char *text, int rack, struct location place)
{
	uint64_t first, last;
	size_t prefix;

	if (units_count(&last, text, IGNORE_ERROR) == 0)
		add_numbered(r, "h", 1, r->out->hosts + 1,
			     last > r->most_hosts ? r->most_hosts + 1 : r->out->hosts + last, rack,
			     place);
	else if (read_range(text, &prefix, &first, &last))
		add_numbered(r, text, prefix, first, last, rack, place);
	else
		add_node(r, text, false, rack, place);
}

static void add_members(struct reading *r, const struct setting *entry, int rack)
{
	for (size_t i = 0; i < entry->count; i++)
		add_member(r, entry->values[i], rack, entry->value_location);
}

/* Last part of a key, for messages; caller frees. */
static char *last_part(const char *key)
{
	const char *dot = strrchr(key, '.');

	return yaml_show_dots(xstrdup(dot ? dot + 1 : key));
}

/* Parent rack of a key such as "racks.row.r1". */
static int rack_above(const struct reading *r, const char *key)
{
	SCOPED_FREE char *above = xstrndup(key, (size_t)(strrchr(key, '.') - key));
	SCOPED_FREE char *name = strchr(above, '.') ? last_part(above) : NULL;

	return name ? find_node(r, name) : TOPOLOGY_CORE;
}

static bool is_below(const char *key, const char *prefix)
{
	size_t length = strlen(prefix);

	return strncmp(key, prefix, length) == 0 && key[length] == '.';
}

static void read_racks(struct reading *r)
{
	for (size_t i = 0; i < r->all->count; i++) {
		const struct setting *entry = &r->all->entries[i];
		SCOPED_FREE char *name = NULL;
		int rack;

		if (strcmp(entry->key, "racks") == 0 && entry->kind != SETTING_SECTION)
			problems_add(&r->problems, entry->value_location,
				     "each entry of 'racks' needs a name, such as 'r1: h[1-4]'");
		if (!is_below(entry->key, "racks"))
			continue;
		name = last_part(entry->key);
		rack = add_node(r, name, true, rack_above(r, entry->key), entry->place);
		if (rack >= 0)
			add_members(r, entry, rack);
		if (entry->kind == SETTING_SECTION &&
		    (i + 1 == r->all->count || !is_below(r->all->entries[i + 1].key, entry->key)))
			problems_add(&r->problems, entry->place, "the rack has no hosts");
	}
}

static void topology_file_read_hosts(struct reading *r)
{
	const struct setting *entry = settings_find(r->all, "hosts");

	if (entry && entry->kind == SETTING_SECTION)
		problems_add(&r->problems, entry->value_location,
			     "'hosts' needs a count, a range such as h[1-4], or a list of names");
	else if (entry)
		add_members(r, entry, TOPOLOGY_CORE);
}

/* Parses a rate in the form of tc: "100mbit", or "none". */
static int read_rate(double *bytes_per_s, const char *text, struct error *err)
{
	static const struct {
		const char *unit;
		double bits;
	} units[] = { { "kbit", 1e3 }, { "mbit", 1e6 }, { "gbit", 1e9 } };
	size_t digits = strspn(text, "0123456789");
	SCOPED_FREE char *number = xstrndup(text, digits);
	uint64_t count = 0;
	size_t unit = 0;
	int status;

	*bytes_per_s = NAN;
	if (strcmp(text, "none") == 0)
		return 0;
	while (unit < ARRAY_SIZE(units) && strcmp(text + digits, units[unit].unit) != 0)
		unit++;
	status = units_count(&count, number, err);
	if (status < 0 || count == 0 || text[0] == '0' || unit == ARRAY_SIZE(units))
		return error_set(
			err, "invalid rate '%s'; expected a value such as 100mbit, 1gbit or none",
			text);
	*bytes_per_s = (double)count * units[unit].bits / 8 * payload;
	return 0;
}

static void set_rate(struct reading *r, const struct setting *entry, double *bytes_per_s)
{
	struct error err;

	*bytes_per_s = NAN;
	if (entry->kind == SETTING_LIST)
		problems_add(&r->problems, entry->value_location,
			     "expected a rate such as 100mbit");
	else if (entry->kind == SETTING_SCALAR &&
		 read_rate(bytes_per_s, entry->values[0], &err) < 0)
		problems_add(&r->problems, entry->value_location, "%s", err.text);
}

/* Reports keys directly below `prefix` that are not in `keys`. */
static void check_keys(struct reading *r, const char *prefix, const char *const *keys, size_t count)
{
	size_t length = strlen(prefix) + (prefix[0] != '\0');

	for (size_t i = 0; i < r->all->count; i++) {
		const struct setting *entry = &r->all->entries[i];
		const char *near;
		SCOPED_FREE char *key = NULL;
		size_t k = 0;

		if ((prefix[0] && !is_below(entry->key, prefix)) ||
		    strchr(entry->key + length, '.'))
			continue;
		while (k < count && strcmp(entry->key + length, keys[k]) != 0)
			k++;
		if (k < count)
			continue;
		key = last_part(entry->key);
		near = suggest(key, keys, count);
		problems_add(&r->problems, entry->place, "unknown key '%s'%s%s%s", key,
			     near ? "; did you mean '" : "", near ? near : "", near ? "'?" : "");
	}
}

/* Reads one rate for both ways, or {up: RATE, down: RATE} for either. */
static void read_rates(struct reading *r, const char *key, double bytes_per_s[2])
{
	const struct setting *entry = settings_find(r->all, key);
	bool split = false;

	if (!entry)
		return;
	for (enum topology_direction way = TOPOLOGY_UP; way <= TOPOLOGY_DOWN; way++) {
		SCOPED_FREE char *name = xasprintf("%s.%s", key, topology_direction_names[way]);
		const struct setting *one = settings_find(r->all, name);

		split |= one != NULL;
		if (one)
			set_rate(r, one, &bytes_per_s[way]);
	}
	check_keys(r, key, topology_direction_names, ARRAY_SIZE(topology_direction_names));
	if (split)
		return;
	set_rate(r, entry, &bytes_per_s[TOPOLOGY_UP]);
	bytes_per_s[TOPOLOGY_DOWN] = bytes_per_s[TOPOLOGY_UP];
}

/* Returns true if the key exists and is valid. */
static bool read_seconds(struct reading *r, const char *key, double *seconds)
{
	const struct setting *entry = settings_find(r->all, key);
	struct error err;

	if (!entry)
		return false;
	if (entry->kind != SETTING_SCALAR)
		problems_add(&r->problems, entry->value_location,
			     "expected a duration such as 0.2ms");
	else if (units_seconds(seconds, entry->values[0], &err) < 0)
		problems_add(&r->problems, entry->value_location, "%s", err.text);
	else
		return true;
	return false;
}

/* Checks a percentage such as "0.05%". Only 0 may lack the sign: 0.1 could also mean 10 %. */
static void read_loss(struct reading *r, const struct setting *entry)
{
	const char *text = entry->kind == SETTING_SCALAR ? entry->values[0] : "";
	size_t digits = strspn(text, "0123456789.");
	const char *unit = text + digits + strspn(text + digits, " ");
	SCOPED_FREE char *number = xstrndup(text, digits);
	double percent;

	if (units_real(&percent, number, IGNORE_ERROR) == 0 && percent < 100 &&
	    (strcmp(unit, "%") == 0 || strcmp(text, "0") == 0))
		r->out->has_extra[TOPOLOGY_LOSS] |= percent > 0;
	else
		problems_add(&r->problems, entry->value_location,
			     "invalid loss '%s'; use a percentage below 100, such as 0.1%%", text);
}

static void read_nat(struct reading *r, const struct setting *entry)
{
	const char *text = entry->kind == SETTING_SCALAR ? entry->values[0] : "";

	r->out->has_extra[TOPOLOGY_NAT] = true;
	if (strcmp(text, "forward") != 0 && strcmp(text, "outbound") != 0 &&
	    strcmp(text, "mapped") != 0)
		problems_add(&r->problems, entry->value_location,
			     "invalid nat '%s'; use 'forward', 'outbound' or 'mapped'", text);
}

/* Checks and notes the keys that only the lab applies, at the top level and in overrides. */
static void read_extras(struct reading *r)
{
	for (size_t i = 0; i < r->all->count; i++) {
		const struct setting *entry = &r->all->entries[i];
		const char *key = entry->key;
		double jitter_s;

		r->out->has_extra[TOPOLOGY_CTL] |= is_below(key, "overrides.ctl");
		if (is_below(key, "overrides")) {
			key = strchr(key + strlen("overrides."), '.');
			key = key ? key + 1 : "";
		}
		if (strcmp(key, "jitter") == 0 && read_seconds(r, entry->key, &jitter_s))
			r->out->has_extra[TOPOLOGY_JITTER] |= jitter_s > 0;
		else if (strcmp(key, "loss") == 0)
			read_loss(r, entry);
		else if (strcmp(key, "nat") == 0)
			read_nat(r, entry);
	}
}

static void read_defaults(struct reading *r)
{
	double nic[2] = { NAN, NAN }, uplink[2] = { NAN, NAN }, delay = 0;

	read_rates(r, "nic", nic);
	read_rates(r, "uplink", uplink);
	r->out->has_delay = read_seconds(r, "delay", &delay);
	for (size_t i = 0; i < r->out->count; i++) {
		struct topology_node *node = &r->out->nodes[i];

		memcpy(node->bytes_per_s, node->is_rack ? uplink : nic, sizeof(nic));
		node->delay_s = node->is_rack ? 0 : delay;
	}
}

static void read_slots(struct reading *r, const char *key, struct topology_node *node)
{
	const struct setting *entry = settings_find(r->all, key);
	uint64_t slots;

	if (!entry)
		return;
	r->out->has_slots = true;
	if (entry->kind == SETTING_SCALAR &&
	    units_count(&slots, entry->values[0], IGNORE_ERROR) == 0 && slots >= 1 &&
	    slots <= SLOTS_MAX)
		node->slots = (size_t)slots;
	else
		problems_add(&r->problems, entry->value_location,
			     "expected a number of slots from 1 to %d", SLOTS_MAX);
}

/* Reads the overrides of a host or rack. */
static void read_override(struct reading *r, const struct setting *entry)
{
	static const char *const host_keys[] = { "nic", "delay", "jitter",    "loss",
						 "nat", "slots", "home_files" };
	static const char *const rack_keys[] = { "uplink", "delay", "jitter", "loss" };
	SCOPED_FREE char *name = last_part(entry->key);
	int number = find_node(r, name);
	struct topology_node *node = number < 0 ? NULL : &r->out->nodes[number];
	SCOPED_FREE char *rates =
		xasprintf("%s.%s", entry->key, node && node->is_rack ? "uplink" : "nic");
	SCOPED_FREE char *delay = xasprintf("%s.delay", entry->key);
	SCOPED_FREE char *slots = xasprintf("%s.slots", entry->key);

	if (!node && strcmp(name, "ctl") != 0) {
		problems_add(&r->problems, entry->place, "unknown host or rack '%s'", name);
	} else if (node) {
		check_keys(r, entry->key, node->is_rack ? rack_keys : host_keys,
			   node->is_rack ? ARRAY_SIZE(rack_keys) : ARRAY_SIZE(host_keys));
		read_rates(r, rates, node->bytes_per_s);
		r->out->has_delay |= read_seconds(r, delay, &node->delay_s);
		if (!node->is_rack)
			read_slots(r, slots, node);
	}
}

static void read_overrides(struct reading *r)
{
	const struct setting *whole = settings_find(r->all, "overrides");

	if (whole && whole->kind != SETTING_SECTION)
		problems_add(&r->problems, whole->value_location,
			     "'overrides' must be a mapping of host and rack names");
	for (size_t i = 0; i < r->all->count; i++) {
		const struct setting *entry = &r->all->entries[i];

		if (is_below(entry->key, "overrides") &&
		    !strchr(entry->key + strlen("overrides."), '.'))
			read_override(r, entry);
	}
}

static void add_change(struct reading *r, double at_s, int node, enum topology_direction way,
		       double bytes_per_s)
{
	size_t i = r->out->change_count++;

	r->out->changes = xgrow(r->out->changes, i, sizeof(*r->out->changes));
	for (; i > 0 && r->out->changes[i - 1].at_s > at_s; i--)
		r->out->changes[i] = r->out->changes[i - 1];
	r->out->changes[i] = (struct topology_change){ at_s, bytes_per_s, node, way };
	r->out->nodes[node].changes[way] = true;
}

/* Parses "h1" or "r1.up": the node and its ways. */
static int read_link(struct reading *r, const struct setting *entry, bool ways[2])
{
	char *text = yaml_show_dots(xstrdup(entry->values[0])), *dot = strchr(text, '.');
	int node;

	ways[TOPOLOGY_UP] = !dot || strcmp(dot, ".up") == 0;
	ways[TOPOLOGY_DOWN] = !dot || strcmp(dot, ".down") == 0;
	if (dot)
		*dot = '\0';
	node = find_node(r, text);
	free(text);
	if (node >= 0 && (ways[TOPOLOGY_UP] || ways[TOPOLOGY_DOWN]))
		return node;
	problems_add(&r->problems, entry->value_location,
		     "unknown host or rack '%s'; name a host or rack, optionally with .up or .down "
		     "for one direction",
		     entry->values[0]);
	return -1;
}

static const struct setting *find_part(struct reading *r, const struct setting *entry,
				       const char *part)
{
	SCOPED_FREE char *key = xasprintf("%s.%s", entry->key, part);
	const struct setting *found = settings_find(r->all, key);

	if (found && found->kind == SETTING_SCALAR)
		return found;
	problems_add(&r->problems, entry->place,
		     "missing '%s'; a change has the form {at: TIME, link: NAME, rate: RATE}",
		     part);
	return NULL;
}

static void read_change(struct reading *r, const struct setting *entry)
{
	static const char *const keys[] = { "at", "link", "rate" };
	const struct setting *parts[ARRAY_SIZE(keys)];
	double at_s, bytes_per_s;
	bool ways[2], fine = true;
	int node;

	check_keys(r, entry->key, keys, ARRAY_SIZE(keys));
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		parts[i] = find_part(r, entry, keys[i]);
		fine &= parts[i] != NULL;
	}
	if (!fine)
		return;
	fine = read_seconds(r, parts[0]->key, &at_s);
	node = read_link(r, parts[1], ways);
	set_rate(r, parts[2], &bytes_per_s);
	if (fine && r->out->repeat_s > 0 && at_s >= r->out->repeat_s)
		problems_add(&r->problems, parts[0]->value_location,
			     "the time of a change must be less than the 'repeat' period");
	for (enum topology_direction way = TOPOLOGY_UP; fine && node >= 0 && way <= TOPOLOGY_DOWN;
	     way++)
		if (ways[way])
			add_change(r, at_s, node, way, bytes_per_s);
}

static void read_changes(struct reading *r)
{
	const struct setting *entry = settings_find(r->all, "changes");

	read_seconds(r, "repeat", &r->out->repeat_s);
	if (entry && entry->kind != SETTING_SECTION)
		problems_add(&r->problems, entry->value_location,
			     "'changes' must be a list of {at: TIME, link: NAME, rate: RATE}");
	for (size_t i = 0; i < r->all->count; i++) {
		entry = &r->all->entries[i];
		if (is_below(entry->key, "changes") &&
		    !strchr(entry->key + strlen("changes."), '.'))
			read_change(r, entry);
	}
}

static void read_tree(struct reading *r)
{
	static const char *const keys[] = { "network",	 "nic",	    "uplink", "delay",
					    "jitter",	 "loss",    "hosts",  "racks",
					    "overrides", "changes", "repeat" };

	check_keys(r, "", keys, ARRAY_SIZE(keys));
	topology_file_read_hosts(r);
	read_racks(r);
	read_defaults(r);
	read_overrides(r);
	read_extras(r);
	read_changes(r);
	if (r->out->hosts == 0 && r->problems.count == 0)
		problems_add(&r->problems, (struct location){ .file = r->file },
			     "the topology has no hosts; add 'hosts: 4', or 'racks:' with hosts");
}

void topology_release(struct topology *topology)
{
	for (size_t i = 0; i < topology->count; i++)
		free(topology->nodes[i].name);
	free(topology->nodes);
	free(topology->changes);
	*topology = (struct topology){ 0 };
}

int topology_read(struct topology *out, const struct buf *text, const char *name, bool classes,
		  struct problems *problems, struct error *err)
{
	struct topology topology = { 0 };
	SCOPED(settings_release) struct settings all = { 0 };
	struct reading r = { .all = &all,
			     .file = name,
			     .out = &topology,
			     .most_hosts = classes ? LINKS_CLASSED_HOSTS : LINKS_HOSTS };
	int status = yaml_read_names(&all, text->data, text->length, name, problems, err);

	if (status == 0) {
		read_tree(&r);
		status = problems_move(problems, &r.problems, name, err);
	}
	if (status == 0 && classes && topology_classify(&topology, err) < 0)
		status = error_prefix(err, "%s", name);
	if (status == 0)
		*out = topology;
	else
		topology_release(&topology);
	return status;
}
