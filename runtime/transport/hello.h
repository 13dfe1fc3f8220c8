/* Hello: the first message between two ranks, which identifies them and their run. */
#ifndef DSTRAIN_RUNTIME_HELLO_H
#define DSTRAIN_RUNTIME_HELLO_H

#include <stdbool.h>
#include <stdint.h>

struct error;

enum { HELLO_BYTES = 66, HELLO_VERSION = 6 };

struct hello {
	uint32_t version;
	uint64_t job;
	uint32_t view;
	int rank, world;
	bool encrypt;
	int streams; /* transport.streams; 0: auto */
	int pair_streams,
		stream;	  /* connection count, chosen by the dialler, and this connection's index */
	uint64_t secret;  /* the rank's random token, required to resume */
	uint32_t attempt; /* resumption attempt, from 1; 0: a first connection */
	uint64_t received; /* bytes of messages that arrived before it broke */
	bool relayed;	   /* the connection uses a relay, which may lose bytes in flight */
	bool public;	   /* the dialler used net_peer.public_address */
	uint16_t padding;  /* bytes that follow the hello, to test full-size packets */
};

void hello_put(const struct hello *hello, unsigned char out[HELLO_BYTES]);
/* -1: not a hello. */
int hello_get(struct hello *hello, const unsigned char bytes[HELLO_BYTES], struct error *err);
/* Checks that both hellos belong to the same run; -1 with the mismatch in err. Ignores the ranks,
 * the stream indices and the fields after them. */
int hello_match(const struct hello *mine, const struct hello *theirs, struct error *err);

#endif
