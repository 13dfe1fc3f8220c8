/* A network as a tree: hosts with NICs, racks of hosts or of racks with uplinks, each with rates
 * and a delay; and the changes during a run. The test lab is built from the same files. */
#ifndef DSTRAIN_LIB_LINKS_TOPOLOGY_H
#define DSTRAIN_LIB_LINKS_TOPOLOGY_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct links;
struct links_script;
struct problems;

enum topology_direction { TOPOLOGY_UP, TOPOLOGY_DOWN }; /* towards the core, away from it */
extern const char *const topology_direction_names[2];

enum { TOPOLOGY_CORE = -1 };

/* Properties of a lab that links cannot express. */
enum topology_extra { TOPOLOGY_JITTER, TOPOLOGY_LOSS, TOPOLOGY_NAT, TOPOLOGY_CTL, TOPOLOGY_EXTRAS };

/* A host or a rack, and its link towards the core. */
struct topology_node {
	char *name; /* owned */
	bool is_rack;
	int parent;	       /* its rack, or TOPOLOGY_CORE */
	double bytes_per_s[2]; /* payload rate by direction; NAN: no limit */
	bool changes[2];       /* by direction: the rate changes over time */
	double delay_s;	       /* one-way */
	size_t slots;
	size_t host_class; /* of a host; equal for hosts with the same rack, rates and delay */
};

struct topology_change {
	double at_s, bytes_per_s;
	int node;
	enum topology_direction way;
};

struct topology {
	struct topology_node *nodes; /* racks before their members; owned */
	size_t count, hosts;
	bool has_classes;
	bool has_delay, has_slots;
	bool has_extra[TOPOLOGY_EXTRAS];
	struct topology_change *changes; /* in order of time; owned */
	size_t change_count;
	double repeat_s;
};

/* Parses YAML text; `name` is used in messages. Reports problems as hosts_load does. With
 * `classes`, also divides the hosts into classes (see struct links), which allows more hosts. */
int topology_read(struct topology *out, const struct buf *text, const char *name, bool classes,
		  struct problems *problems, struct error *err);
/* Sets the class of each host; fails if there are more than LINKS_HOSTS classes. */
int topology_classify(struct topology *topology, struct error *err);
/* Builds links with hosts in node order, and a segment for each direction that ever has a rate
 * limit. `script` may be NULL. Warns once per process about properties that it ignores. */
void topology_links(const struct topology *topology, struct links *out,
		    struct links_script *script);
void topology_release(struct topology *topology);

#endif
