/* TLS 1.3 over a non-blocking socket, authenticated by an external pre-shared key with ephemeral
 * key exchange, without certificates or session tickets. */
#ifndef DSTRAIN_RUNTIME_TLS_H
#define DSTRAIN_RUNTIME_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/transport/transport.h"

struct error;
struct iovec;
struct tls;
struct tls_setup;

enum { TLS_RECORD = 16 << 10 }; /* maximum payload of a record */

/* Settings common to all connections of a rank. */
struct tls_setup *tls_setup_new(const unsigned char key[NET_KEY_BYTES], struct error *err);
void tls_setup_forget(struct tls_setup *setup); /* erases the key: no more connections follow */
void tls_setup_free(struct tls_setup *setup);	/* after every struct tls; may be NULL */

/* One connection; borrows `fd`. Not thread-safe. */
struct tls *tls_new(struct tls_setup *setup, int fd, bool dials, struct error *err);
/*
 * Lets the kernels of both sides encrypt, where they can. The dialling side calls it before the
 * handshake, and only if the connection is resumed after a break: it ends when a key is used up.
 * Both sides must then write with tls_write_parts, and never switch to plain bytes.
 */
void tls_allow_kernel(struct tls *tls);
void tls_close(struct tls *tls); /* may be NULL */

/* 1: done; 0: not yet; -1: failed. The dialling side's last bytes are sent by the next tls_flush,
 * together with its first message. */
int tls_handshake(struct tls *tls, struct error *err);
/* As sock_read and sock_write. Writes are buffered; tls_flush sends the rest. 1: complete; 0: not
 * yet; -1: failed. */
long tls_read(struct tls *tls, void *bytes, size_t length, struct error *err);
long tls_write(struct tls *tls, const void *bytes, size_t length, struct error *err);
long tls_write_parts(struct tls *tls, const struct iovec *parts, int count, struct error *err);
int tls_flush(struct tls *tls, struct error *err);
void tls_end(struct tls *tls); /* no more writing; best effort; the caller ends the socket */

bool tls_is_in_kernel(const struct tls *tls); /* the kernel encrypts */
bool tls_wants_write(const struct tls *tls);  /* the last call stopped at a full socket */
bool tls_was_refused(const struct tls *tls);  /* TLS failed, not the connection */
bool tls_holds_input(const struct tls *tls);  /* unread bytes are buffered */
size_t tls_unsent(const struct tls *tls);     /* most bytes that are not yet in TCP's queue */
uint64_t tls_wire_sent(const struct tls *tls);

#endif
