/* Non-blocking handshake that turns a socket into an authenticated stream to a known rank: connect,
 * negotiate TLS, exchange hellos, and switch to plaintext if configured. */
#ifndef DSTRAIN_RUNTIME_HANDSHAKE_H
#define DSTRAIN_RUNTIME_HANDSHAKE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/system/sock.h"
#include "runtime/transport/hello.h"
#include "runtime/transport/stream.h"

struct tls_setup;

enum { HANDSHAKE_PADDING_MAX = 9216 }; /* covers jumbo frames */

enum handshake_result {
	HANDSHAKE_PENDING,
	HANDSHAKE_DONE,
	HANDSHAKE_BROKEN,  /* the connection failed: a retry may help */
	HANDSHAKE_REFUSED, /* the peer is not the expected one */
};

/* Called when a peer requests to resume its connection. Suspends the broken connection and reports
 * the number of bytes received on it. Returns -1 if it cannot be resumed. */
typedef int handshake_resume(void *arg, const struct hello *theirs, uint64_t *received);

struct handshake {
	struct hello mine;
	struct stream stream;
	struct hello theirs; /* valid once `greeted` */
	char name[SOCK_NAME];
	double deadline;
	bool dials;
	int expected; /* expected rank, if this side dials */
	bool connected, secure;
	bool greeted; /* the peer's hello has arrived, and belongs to this run */
	/* While the caller keeps `gated` set, the handshake stops before its acknowledgement, which
	 * commits this side to the connection, and sets `ready`. */
	bool gated, ready;
	handshake_resume *resume; /* accepting side only; NULL refuses resumption */
	void *arg;
	short events; /* events to poll for */

	double progressed; /* time at which the last step ended */
	size_t step, done; /* index of the step, and its bytes so far */
	unsigned char message[HANDSHAKE_PADDING_MAX];
};

/* Borrows `setup` until the end; takes ownership of the socket. */
struct handshake *handshake_accept(int fd, struct tls_setup *setup, const struct hello *mine,
				   struct error *err);
/* If mine->pair_streams is 0, the handshake sets it from the round trip. */
struct handshake *handshake_dial(const char *address, uint16_t port, int expected,
				 struct tls_setup *setup, const struct hello *mine,
				 struct error *err);
/* Called after one of the events. On HANDSHAKE_DONE the caller takes handshake->stream, and sets
 * its fd to -1. */
enum handshake_result handshake_step(struct handshake *handshake, struct error *err);
/* True if small packets arrive but full-size packets do not (an MTU black hole). */
bool handshake_is_stalled(const struct handshake *handshake);
void handshake_free(struct handshake *handshake);

#endif
