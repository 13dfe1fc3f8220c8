/* TLS 1.3 with an external PSK (RFC 8446, 4.2.11): the only file that uses OpenSSL's
 * connections. */
#include "runtime/transport/tls.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "lib/system/sock.h"
#include "runtime/transport/tcp_path.h"

/* The limit of an AES-GCM key is 2^24.5 records (RFC 8446, 5.5); a record holds up to 2^14
 * bytes. Tests set a lower limit. */
#ifndef REKEY_BYTES
#define REKEY_BYTES (UINT64_C(1) << 37)
#endif

/* The last byte is sent only to tell the accepting side that it may use kernel TLS. */
static const unsigned char identity[] = { 'd', 's', 't', 'r', 'a', 'i', 'n', 'k' };
static const unsigned char cipher[] = { 0x13, 0x01 }; /* TLS_AES_128_GCM_SHA256 */

enum {
	WRITE_BYTES = 288 << 10,      /* for one system call: 256 KiB and their headers fit */
	READ_BYTES = 64 << 10,	      /* likewise */
	SPARES = 4,		      /* unused write buffers: one for each thread that encrypts */
	RECORD_OVERHEAD = 22,	      /* header, content type and tag */
	KERNEL_HELD = 4 * TLS_RECORD, /* encrypted by the kernel, but not yet in TCP's queue */
	CONTROL_SET_KTLS = 72, /* openssl/bio.h reserves this number without defining a name */
};

struct tls_setup {
	SSL_CTX *ctx;
	BIO_METHOD *wire;
	unsigned char key[NET_KEY_BYTES];
	/* Connections take turns with the write buffers, which thereby stay in the CPU's cache. */
	_Atomic(struct buf *) spares[SPARES];
};

struct tls {
	struct tls_setup *setup;
	SSL *ssl;
	int fd;
	bool wants_write, refused;
	bool in_kernel; /* the kernel encrypts everything that is written to the socket */
	uint64_t sent;	/* payload under the present key */
	uint64_t kernel_wire_sent;
	struct buf *out; /* records that the socket has not taken, from `out_at` on; NULL: none */
	size_t out_at;
	char *in; /* [READ_BYTES] from the socket */
	size_t in_at, in_end;
};

static void free_buffer(struct buf *buffer)
{
	if (buffer)
		buf_release(buffer);
	free(buffer);
}

/* OpenSSL's own socket BIO may raise SIGPIPE, on threads whose signal masks belong to the user. */
int tls_flush(struct tls *tls, struct error *err)
{
	if (!tls->out)
		return 1;
	while (tls->out_at < tls->out->length) {
		struct iovec rest = { tls->out->data + tls->out_at,
				      tls->out->length - tls->out_at };
		long put = sock_write(tls->fd, &rest, 1, err);

		tls->wants_write = put == 0;
		if (put <= 0)
			return (int)put;
		tls->out_at += (size_t)put;
	}
	tls->out_at = tls->out->length = 0;
	for (size_t i = 0; i < SPARES && tls->out; i++)
		tls->out = atomic_exchange(&tls->setup->spares[i], tls->out);
	free_buffer(tls->out);
	tls->out = NULL;
	return 1;
}

/*
 * Collects records, since a system call for each one costs more than this copy. It never blocks:
 * OpenSSL does not read while a key update waits to be written, so two peers with full sockets
 * would wait for each other. tls_write limits the buffer.
 */
static int wire_write(BIO *bio, const char *bytes, int length)
{
	struct tls *tls = BIO_get_data(bio);

	if (tls->in_kernel)
		return length; /* an alert, which the kernel would send as application data */
	for (size_t i = 0; i < SPARES && !tls->out; i++)
		tls->out = atomic_exchange(&tls->setup->spares[i], NULL);
	if (!tls->out)
		tls->out = xcalloc(1, sizeof(*tls->out));
	buf_add(tls->out, bytes, (size_t)length);
	return length;
}

/* Reads ahead. OpenSSL's own buffer is slower: it moves the unread bytes for each record. */
static int wire_read(BIO *bio, char *bytes, int length)
{
	struct tls *tls = BIO_get_data(bio);

	BIO_clear_retry_flags(bio);
	if (tls->in_at == tls->in_end) {
		ssize_t got = recv(tls->fd, tls->in, READ_BYTES, 0);

		if (got < 0 && BIO_sock_should_retry((int)got))
			BIO_set_retry_read(bio);
		if (got <= 0)
			return (int)got;
		tls->in_at = 0;
		tls->in_end = (size_t)got;
	}
	length = (int)numbers_min((size_t)length, tls->in_end - tls->in_at);
	memcpy(bytes, tls->in + tls->in_at, (size_t)length);
	tls->in_at += (size_t)length;
	return length;
}

/* Reads the option back: a sandbox such as gVisor accepts options that it does not know, including
 * the key, and would then send plaintext. */
static bool attach_kernel(int fd)
{
	char name[16] = "";
	socklen_t length = sizeof(name) - 1;

	return setsockopt(fd, IPPROTO_TCP, TCP_ULP, "tls", sizeof("tls")) == 0 &&
	       getsockopt(fd, IPPROTO_TCP, TCP_ULP, name, &length) == 0 && strcmp(name, "tls") == 0;
}

/* Lets OpenSSL's socket BIO hand the sending key to the kernel, after all earlier records. */
static bool start_kernel(struct tls *tls, long direction, void *key)
{
	struct error ignored; /* the next write fails as well */
	BIO *socket;

	if (tls_flush(tls, &ignored) <= 0 || !attach_kernel(tls->fd) ||
	    !(socket = BIO_new_socket(tls->fd, BIO_NOCLOSE)))
		return false;
	tls->in_kernel = BIO_ctrl(socket, CONTROL_SET_KTLS, direction, key) > 0;
	BIO_free(socket);
	return tls->in_kernel;
}

/* Flushing is left to tls_flush. The kernel never decrypts: that would be direction 0. */
static long wire_control(BIO *bio, int command, long number, void *pointer)
{
	struct tls *tls = BIO_get_data(bio);

	if (command == CONTROL_SET_KTLS)
		return number != 0 && !tls->in_kernel && start_kernel(tls, number, pointer);
	return command == BIO_CTRL_FLUSH || (command == BIO_CTRL_GET_KTLS_SEND && tls->in_kernel);
}

static BIO_METHOD *new_wire(void)
{
	BIO_METHOD *wire = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "wire");

	if (!wire || BIO_meth_set_write(wire, wire_write) != 1 ||
	    BIO_meth_set_read(wire, wire_read) != 1 || BIO_meth_set_ctrl(wire, wire_control) != 1) {
		BIO_meth_free(wire);
		return NULL;
	}
	return wire;
}

static SSL_SESSION *new_session(SSL *ssl)
{
	const struct tls_setup *setup = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
	SSL_SESSION *session = SSL_SESSION_new();

	if (session && SSL_SESSION_set1_master_key(session, setup->key, sizeof(setup->key)) == 1 &&
	    SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, cipher)) == 1 &&
	    SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1)
		return session;
	SSL_SESSION_free(session);
	return NULL;
}

/* The dialling side offers the key. */
static int use_session(SSL *ssl, const EVP_MD *md, const unsigned char **id, size_t *id_length,
		       SSL_SESSION **session)
{
	(void)md; /* there is only one cipher, so it is always its hash */
	*id = identity;
	*id_length = sizeof(identity) - (SSL_get_options(ssl) & SSL_OP_ENABLE_KTLS ? 0 : 1);
	*session = new_session(ssl);
	return *session != NULL;
}

/* The accepting side looks up the key. Without a session OpenSSL would ask for a certificate, and
 * there is none. */
static int find_session(SSL *ssl, const unsigned char *id, size_t id_length, SSL_SESSION **session)
{
	bool known = (id_length == sizeof(identity) || id_length == sizeof(identity) - 1) &&
		     memcmp(id, identity, id_length) == 0;

	if (known && id_length == sizeof(identity))
		SSL_set_options(ssl, SSL_OP_ENABLE_KTLS);
	*session = known ? new_session(ssl) : NULL;
	return !known || *session;
}

static int tls_set_up(SSL_CTX *ctx)
{
	char groups[] = "X25519"; /* the macro casts a const away */

	if (SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) != 1 ||
	    SSL_CTX_set_max_proto_version(ctx, TLS1_3_VERSION) != 1 ||
	    SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256") != 1 ||
	    SSL_CTX_set1_groups_list(ctx, groups) != 1 || SSL_CTX_set_num_tickets(ctx, 0) != 1)
		return -1;
	SSL_CTX_clear_options(ctx, SSL_OP_ENABLE_MIDDLEBOX_COMPAT | SSL_OP_ALLOW_NO_DHE_KEX);
	SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_psk_use_session_callback(ctx, use_session);
	SSL_CTX_set_psk_find_session_callback(ctx, find_session);
	return 0;
}

static const char *reason(void)
{
	const char *text = ERR_reason_error_string(ERR_peek_error());

	return text ? text : "unknown reason";
}

struct tls_setup *tls_setup_new(const unsigned char key[NET_KEY_BYTES], struct error *err)
{
	struct tls_setup *setup = xcalloc(1, sizeof(*setup));

	/* The host's openssl.cnf must have no effect. */
	OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
	memcpy(setup->key, key, sizeof(setup->key));
	setup->wire = new_wire();
	setup->ctx = SSL_CTX_new(TLS_method());
	if (!setup->wire || !setup->ctx || tls_set_up(setup->ctx) < 0) {
		error_set(err, "cannot set up TLS: %s", reason());
		tls_setup_free(setup);
		return NULL;
	}
	SSL_CTX_set_app_data(setup->ctx, setup);
	return setup;
}

void tls_setup_forget(struct tls_setup *setup)
{
	OPENSSL_cleanse(setup->key, sizeof(setup->key));
}

void tls_setup_free(struct tls_setup *setup)
{
	if (!setup)
		return;
	SSL_CTX_free(setup->ctx);
	BIO_meth_free(setup->wire);
	for (size_t i = 0; i < SPARES; i++)
		free_buffer(setup->spares[i]);
	tls_setup_forget(setup);
	free(setup);
}

struct tls *tls_new(struct tls_setup *setup, int fd, bool dials, struct error *err)
{
	struct tls *tls = xcalloc(1, sizeof(*tls));
	BIO *wire = BIO_new(setup->wire);

	tls->ssl = SSL_new(setup->ctx);
	if (!tls->ssl || !wire) {
		error_set(err, "cannot set up TLS: %s", reason());
		BIO_free(wire);
		tls_close(tls);
		return NULL;
	}
	tls->setup = setup;
	tls->fd = fd;
	tls->in = xmalloc(READ_BYTES);
	BIO_set_init(wire, 1);
	BIO_set_data(wire, tls);
	SSL_set_bio(tls->ssl, wire, wire);
	if (dials)
		SSL_set_connect_state(tls->ssl);
	else
		SSL_set_accept_state(tls->ssl);
	return tls;
}

void tls_allow_kernel(struct tls *tls)
{
	SSL_set_options(tls->ssl, SSL_OP_ENABLE_KTLS);
}

void tls_close(struct tls *tls)
{
	if (!tls)
		return;
	SSL_free(tls->ssl);
	free_buffer(tls->out);
	free(tls->in);
	free(tls);
}

/* Handles an OpenSSL result <= 0: 0 to retry later, or -1. */
static int handle_result(struct tls *tls, int result, struct error *err)
{
	int kind = SSL_get_error(tls->ssl, result);

	if (kind == SSL_ERROR_WANT_READ)
		return 0;
	if (kind == SSL_ERROR_SYSCALL && errno != 0)
		return error_set(err, "%s", strerror(errno));
	if (kind != SSL_ERROR_SSL ||
	    ERR_GET_REASON(ERR_peek_error()) == SSL_R_UNEXPECTED_EOF_WHILE_READING)
		return error_set(err, "connection closed");
	tls->refused = true;
	tls_flush(tls, err); /* sends the alert, which the peer may log */
	return error_set(err, "TLS failed: %s", reason());
}

static void before_call(struct tls *tls)
{
	if (ERR_peek_error()) /* clearing even an empty queue is slow */
		ERR_clear_error();
	errno = 0;
	tls->wants_write = false;
}

/* Erases the key: the connection's keys are derived from it and from ephemeral ones. */
static void forget_key(struct tls *tls)
{
	static const unsigned char zeros[NET_KEY_BYTES];

	SSL_SESSION_set1_master_key(SSL_get_session(tls->ssl), zeros, sizeof(zeros));
}

int tls_handshake(struct tls *tls, struct error *err)
{
	int result;

	before_call(tls);
	result = SSL_do_handshake(tls->ssl);
	if (result != 1 && handle_result(tls, result, err) < 0)
		return -1;
	if (result == 1) {
		forget_key(tls);
		/* OpenSSL 3.2 would try again at a key update, in the middle of tls_write. */
		SSL_clear_options(tls->ssl, SSL_OP_ENABLE_KTLS);
		return 1; /* the other side has nothing left to send */
	}
	return tls_flush(tls, err) < 0 ? -1 : 0;
}

long tls_read(struct tls *tls, void *bytes, size_t length, struct error *err)
{
	size_t got;
	int result;

	before_call(tls);
	result = SSL_read_ex(tls->ssl, bytes, length, &got);
	return result == 1 ? (long)got : handle_result(tls, result, err);
}

long tls_write(struct tls *tls, const void *bytes, size_t length, struct error *err)
{
	size_t put;
	int result;

	before_call(tls);
	assert(!tls->in_kernel);
	result = tls->out && tls->out->length >= WRITE_BYTES ? tls_flush(tls, err) : 1;
	if (result <= 0)
		return result;
	result = SSL_write_ex(tls->ssl, bytes, numbers_min(length, TLS_RECORD), &put);
	if (result != 1)
		return handle_result(tls, result, err);
	tls->sent += put;
	if (tls->sent >= REKEY_BYTES) {
		SSL_key_update(tls->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
		tls->sent = 0;
	}
	return (long)put;
}

/*
 * Most kernels cannot update a key, so the connection is replaced when its key is used up. It is
 * only half-closed: bytes that this host has acknowledged must still be read, until the peer has
 * noticed the end and closes.
 */
static long write_kernel(struct tls *tls, const struct iovec *parts, int count, struct error *err)
{
	long put;

	if (tls->sent >= REKEY_BYTES) {
		if (sock_unsent(tls->fd) == 0)
			sock_end(tls->fd);
		return 0;
	}
	put = sock_write(tls->fd, parts, count, err);
	if (put > 0) {
		tls->sent += (size_t)put;
		tls->kernel_wire_sent +=
			(size_t)put + RECORD_OVERHEAD * slice_pieces((size_t)put, TLS_RECORD);
	}
	return put;
}

long tls_write_parts(struct tls *tls, const struct iovec *parts, int count, struct error *err)
{
	unsigned char record[TLS_RECORD];
	size_t length = 0;

	if (tls->in_kernel)
		return write_kernel(tls, parts, count, err);
	if (count == 2 && parts[0].iov_len == 0)
		return tls_write(tls, parts[1].iov_base, parts[1].iov_len, err);
	for (int i = 0; i < count; i++) {
		size_t part = numbers_min(parts[i].iov_len, sizeof(record) - length);

		if (part)
			memcpy(record + length, parts[i].iov_base, part);
		length += part;
	}
	return tls_write(tls, record, length, err);
}

void tls_end(struct tls *tls)
{
	int on = 1;

	/* The alert leaves with the end of the connection, in one packet. */
	setsockopt(tls->fd, IPPROTO_TCP, TCP_CORK, &on, sizeof(on));
	before_call(tls);
	SSL_shutdown(tls->ssl);
	tls_flush(tls, IGNORE_ERROR);
}

bool tls_is_in_kernel(const struct tls *tls)
{
	return tls->in_kernel;
}

bool tls_wants_write(const struct tls *tls)
{
	return tls->wants_write;
}

bool tls_was_refused(const struct tls *tls)
{
	return tls->refused;
}

bool tls_holds_input(const struct tls *tls)
{
	return tls->in_at < tls->in_end || SSL_has_pending(tls->ssl);
}

/* On a broken connection, kernel TLS still accepts records, and drops them. */
size_t tls_unsent(const struct tls *tls)
{
	if (tls->in_kernel)
		return tcp_path_is_established(tls->fd) ? KERNEL_HELD : (size_t)tls->sent;
	return tls->out ? tls->out->length - tls->out_at : 0;
}

uint64_t tls_wire_sent(const struct tls *tls)
{
	return BIO_number_written(SSL_get_wbio(tls->ssl)) + tls->kernel_wire_sent;
}
