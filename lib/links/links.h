/* Links of a network: rates of each ordered pair of hosts, and of the segments that flows share.
 * Measured by a probe, read from a file, or synthetic. Plain data; hosts are numbered from 0. */
#ifndef DSTRAIN_LIB_LINKS_LINKS_H
#define DSTRAIN_LIB_LINKS_LINKS_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct json;

enum { LINKS_HOSTS = 4096 }; /* maximum number of hosts: pairs grow with the square */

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
};
extern const struct link_host link_host_unknown;

struct links {
	size_t hosts;
	char **names;		 /* [hosts] */
	struct link_pair *pairs; /* [hosts * hosts], from * hosts + to; the diagonal is within a
				    host, and unknown unless it has several ranks */
	struct link_segment *segments;
	size_t segment_count;
	double *compute_s;	    /* [hosts] compute time of a job's step; NULL or NAN: unknown */
	struct link_host *machines; /* [hosts] */
};

/* Initialises all rates as unknown, without segments; `names` [hosts] are copied. */
void links_init(struct links *links, const char *const *names, size_t hosts);
void links_copy(struct links *to, const struct links *from);
void links_release(struct links *links);

/* Returns the index of a host, or links->hosts if there is no such name. */
size_t links_find(const struct links *links, const char *name);
struct link_pair *links_pair(const struct links *links, size_t from, size_t to);
/* A new segment without members; valid until the next one is added. `name` is copied. */
struct link_segment *links_add_segment(struct links *links, const char *name, double bytes_per_s);
/* Copies a segment of links with the same number of hosts. */
void links_copy_segment(struct links *to, const struct link_segment *from);
void links_drop_segment(struct links *links, size_t number);
bool link_crosses(const struct link_segment *segment, size_t from, size_t to);
/* Minimum of the pair's own rate and of the segments on its path; NAN: unknown. */
double links_rate(const struct links *links, size_t from, size_t to);
/* Host with the lowest known rate from this one; links->hosts if none is known. */
size_t links_slowest(const struct links *links, size_t from);
/* Selects the hosts `names` [hosts], in that order; all must exist. */
int links_select(struct links *out, const struct links *links, const char *const *names,
		 size_t hosts, struct error *err);

/* Conversion to and from links.json, as a value and as text. Unknown numbers are null. */
struct json *links_json(const struct links *links); /* caller frees */
int links_from_json(struct links *out, const struct json *json, struct error *err);
void links_print(const struct links *links, struct buf *out);
int links_parse(struct links *out, const char *text, size_t length, struct error *err);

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
