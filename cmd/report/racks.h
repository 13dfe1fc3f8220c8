/* Hosts and racks of a network, derived from its shared segments. */
#ifndef DSTRAIN_CMD_REPORT_RACKS_H
#define DSTRAIN_CMD_REPORT_RACKS_H

struct json;
struct links;

/*
 * Returns an object with the arrays "hosts" and "racks". Each element has a name (null for a rack
 * that only a probe found) and the rates up and down of its link in bytes per second (null:
 * unknown). A rack, which may contain other racks, also lists its members as indices into "hosts".
 * Caller frees.
 */
struct json *racks_json(const struct links *links);

#endif
