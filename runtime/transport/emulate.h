/*
 * A link emulator for ranks that are threads of one process: `net` passes each message to it, and
 * it passes the message to the transport when a network with such links would have delivered it.
 * One thread paces the messages of all ranks.
 */
#ifndef DSTRAIN_RUNTIME_EMULATE_H
#define DSTRAIN_RUNTIME_EMULATE_H

#include <stdbool.h>
#include <stddef.h>

struct emulator;
struct error;
struct links;
struct net_request;
struct opt_texts;
struct problems;

/* Returns the number of ranks that a network file supports (lib/links/links_file.h; rtt_path may be
 * NULL): one per host, or the host's slot count. Reports problems like links_load. */
int emulator_slots(size_t *ranks, const char *path, const char *rtt_path, struct problems *problems,
		   struct error *err);

/* Loads the links of a network file and the host of each of `world` ranks; the caller frees
 * `host_of`. Sets neither on failure. Unless `only` is NULL or empty, other hosts get no ranks. */
int emulator_network(struct links *links, int **host_of, int world, const char *path,
		     const char *rtt_path, const struct opt_texts *only, struct error *err);

/* Assigns ranks to the file's hosts in order; `only` is as above. Scheduled changes of the links
 * started `past_s` seconds ago. */
struct emulator *emulator_new(const char *path, const char *rtt_path, int world,
			      const struct opt_texts *only, double past_s, struct error *err);
void emulator_free(struct emulator *emulator); /* after all ranks have left; may be NULL */
const char *emulator_host(const struct emulator *emulator, int rank);
bool emulator_has_changes(const struct emulator *emulator); /* of its rates, at any time */

/* Passes a message to the transport, which must have copied it on return. */
typedef void emulator_carry(void *arg, struct net_request *message);
void emulator_join(struct emulator *emulator, int rank, emulator_carry *carry, void *arg);

/* Operations of a transport, for sends only. A send is complete when its last byte has left. */
void emulator_send(struct emulator *emulator, int rank, struct net_request *request);
int emulator_wait(struct emulator *emulator, int rank, struct net_request *request, double deadline,
		  struct error *err);
/* `why` is borrowed until the rank leaves. */
void emulator_abort(struct emulator *emulator, int rank, const char *why);
/* Waits until all messages of the rank have arrived, the deadline, or an abort. */
void emulator_leave(struct emulator *emulator, int rank, double deadline);

#endif
