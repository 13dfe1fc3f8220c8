/* Links of a network: rates of each ordered pair of hosts, and of the segments that flows share.
 * Measured by a probe, read from a file, or synthetic. Plain data; hosts are numbered from 0. */
#ifndef DSTRAIN_LIB_LINKS_LINKS_H
#define DSTRAIN_LIB_LINKS_LINKS_H

#include <assert.h>
#include <math.h>
#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct json;

enum {
	LINKS_HOSTS = 4096,	    /* maximum hosts, or classes; each pair takes 32 bytes */
	LINKS_CLASSED_HOSTS = 16384 /* maximum hosts with classes; each pair takes 4 bytes */
};

/* One direction of a pair of hosts, measured without other traffic. */
struct link_pair {
	double rtt_s, rtt_min_s; /* median and minimum round-trip time; NAN: unknown */
	double bytes_per_s;	 /* payload rate in one direction; NAN: unknown */
	double spread;		 /* half of the 95 % interval, relative; NAN: unknown */
};

/* A part of the network whose capacity flows share: every flow from a host in `from` to another
 * host in `to` crosses it. One direction of a NIC or of a rack's uplink is a segment. */
struct link_segment {
	char *name;	    /* "h1.up", "rack2.down"; owned */
	double bytes_per_s; /* payload rate */
	double spread;	    /* as in struct link_pair */
	bool *from, *to;    /* [hosts], owned */
};

/* Resources of a host, for placing the stages of a model. NAN: unknown. */
struct link_host {
	double block_flops_per_s; /* of one rank, in transformer blocks */
	double head_flops_per_s;  /* likewise, in the embedding and the head */
	double memory_bytes;	  /* available to all of its ranks together */
	double gpu_memory_bytes;  /* available to each rank */
	double rank_memory_bytes; /* resource limit of each rank's process */
	double gpu_integrated;	  /* positive if GPU memory is part of memory_bytes */
};
extern const struct link_host link_host_unknown;

/*
 * Links may divide their hosts into classes, such as the equal hosts of a rack. All pairs of
 * different hosts from the same two classes then share one struct link_pair and have the same
 * links_rate. Only planning uses classes, and their rates must not be changed pair by pair.
 */
struct links {
	size_t hosts;
	char **names;		 /* [hosts] */
	size_t classes;		 /* `hosts` if there are none */
	size_t *class_of;	 /* [hosts]; NULL: no classes */
	struct link_pair *pairs; /* indexed by links_cell; the pair within a host is unknown unless
				    the host has several ranks */
	struct link_segment *segments;
	size_t segment_count;
	double *compute_s;	    /* [hosts] compute time of a job's step; NULL or NAN: unknown */
	struct link_host *machines; /* [hosts] */
	bool incomplete;	    /* a probe ended before it was sure of the structure */
};

/* Initialises all rates as unknown, without segments; `names` [hosts] are copied. */
void links_init(struct links *links, const char *const *names, size_t hosts);
/* Like links_init, with classes numbered from 0. `class_of` [hosts] is copied; NULL: no classes. */
void links_init_classes(struct links *links, const char *const *names, size_t hosts,
			const size_t *class_of);
void links_copy(struct links *to, const struct links *from);
void links_release(struct links *links);

static inline size_t links_class(const struct links *links, size_t host)
{
	return links->class_of ? links->class_of[host] : host;
}

/* Length of `pairs`. With classes, the last cell is the pair within any host. */
static inline size_t links_cells(const struct links *links)
{
	return links->classes * links->classes + (links->class_of != NULL);
}

/* Index of a pair in `pairs`; from * hosts + to if there are no classes. */
static inline size_t links_cell(const struct links *links, size_t from, size_t to)
{
	assert(from < links->hosts && to < links->hosts);
	if (links->class_of && from == to)
		return links_cells(links) - 1;
	return links_class(links, from) * links->classes + links_class(links, to);
}

static inline struct link_pair *links_pair(const struct links *links, size_t from, size_t to)
{
	return &links->pairs[links_cell(links, from, to)];
}

/* One-way delay of a pair; 0 if unknown. */
static inline double link_delay(const struct link_pair *pair)
{
	double rtt_s = isnan(pair->rtt_s) ? pair->rtt_min_s : pair->rtt_s;

	return isnan(rtt_s) ? 0 : rtt_s / 2;
}

static inline bool link_crosses(const struct link_segment *segment, size_t from, size_t to)
{
	return from != to && segment->from[from] && segment->to[to];
}

/* Returns the index of a host, or links->hosts if there is no such name. */
size_t links_find(const struct links *links, const char *name);
/* A new segment without members; valid until the next one is added. `name` is copied. */
struct link_segment *links_add_segment(struct links *links, const char *name, double bytes_per_s);
void links_drop_segment(struct links *links, size_t number);
/* Minimum of the pair's own rate and of the segments on its path; NAN: unknown. */
double links_rate(const struct links *links, size_t from, size_t to);
/* Host with the lowest known rate from this one; links->hosts if none is known. */
size_t links_slowest(const struct links *links, size_t from);
bool links_have_any_rate(const struct links *links); /* between two different hosts */
/* Selects the hosts `names` [hosts], in that order; all must exist. */
int links_select(struct links *out, const struct links *links, const char *const *names,
		 size_t hosts, struct error *err);

/* Conversion to and from links.json, as a value and as text. Unknown numbers are null. */
struct json *links_json(const struct links *links); /* caller frees */
int links_from_json(struct links *out, const struct json *json, struct error *err);
void links_print(const struct links *links, struct buf *out);
int links_parse(struct links *out, const char *text, size_t length, struct error *err);

enum { LINKS_FILE_BYTES = 256 << 20 }; /* maximum size of a file of links */

/* A change during a run: the new capacity of a segment. */
struct links_event {
	double at_s;
	size_t segment;
	double bytes_per_s;
};

struct links_script {
	struct links_event *events; /* in order of time; owned */
	size_t count;
	double repeat_s; /* period of the events; 0: no repetition */
	size_t *slots;	 /* [hosts] ranks per host; NULL: one each; owned */
	bool table;	 /* the file is a CSV table */
};

void links_script_release(struct links_script *script);

/* Difference between two measurements of the same hosts. */
struct links_change {
	size_t from, to;      /* hosts in `after`, unless it is a segment */
	const char *segment;  /* its name, borrowed; NULL: a pair */
	double before, after; /* bytes per second; NAN: missing */
};
/* Rates that differ by more than the fraction `least` (0.1), greatest first. Caller frees. */
struct links_change *links_compare(const struct links *before, const struct links *after,
				   double least, size_t *count);

#endif
