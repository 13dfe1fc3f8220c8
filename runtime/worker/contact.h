/* A worker's connection to the orchestrator: its first message, its input, EOF and timeouts. */
#ifndef DSTRAIN_RUNTIME_WORKER_CONTACT_H
#define DSTRAIN_RUNTIME_WORKER_CONTACT_H

#include <stdbool.h>

#include "runtime/transport/fd_socket.h"
#include "runtime/worker/orphan.h"

struct buf;
struct outbox;

struct contact {
	int in;
	struct outbox *outbox; /* borrowed */
	struct orphan_terms terms;
	struct fd_socket adopters; /* lets an orchestrator replace a dropped connection */
	double heard;		   /* time of the last input */
	double silence_s;	   /* timeout after which the orchestrator counts as unreachable */
	bool closed;		   /* end of file */
	bool replaced;		   /* the orchestrator dropped the connection */
	bool lost;		   /* the worker is becoming an orphan */
};

enum contact_verdict {
	CONTACT_STAY,
	CONTACT_LEAVE, /* keep the state of the ranks, then wait as an orphan; returned once */
	CONTACT_EXIT
};

/* `adopted`: the worker refuses further adopters until it has a plan. */
void contact_init(struct contact *contact, int in, struct outbox *outbox,
		  const struct orphan_terms *terms, bool adopted);
/* Describes this binary and machine. Returns the message's kills_file; caller frees. */
char *contact_send_hello(const struct contact *contact);
/* Applies the terms of a plan. `patience_s`: longest link outage that the run waits for. */
void contact_set_terms(struct contact *contact, const struct orphan_terms *terms,
		       double patience_s);
/* Waits until the deadline for input, which it appends, or for an adopter. */
void contact_read(struct contact *contact, struct buf *input, double deadline);
void contact_detach(struct contact *contact); /* handles DETACH */
/* `in_view`: the worker has a plan. `finished`: its ranks have completed all steps. */
enum contact_verdict contact_verdict(struct contact *contact, bool in_view, bool finished);

#endif
