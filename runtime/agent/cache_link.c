/* A TLS connection between two hosts of an upload or an unattended run. */
#include "runtime/agent/cache_link.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "runtime/transport/tcp_path.h"
#include "runtime/transport/tls.h"

struct tls_setup *cache_link_setup(const char *hex, struct error *err)
{
	unsigned char key[NET_KEY_BYTES];
	struct tls_setup *setup;

	for (size_t i = 0; i < sizeof(key); i++, hex += 2)
		if (!hex || !hex[0] || !hex[1] || sscanf(hex, "%2hhx", &key[i]) != 1) {
			error_set(err, "received an invalid encryption key (protocol error)");
			return NULL;
		}
	setup = tls_setup_new(key, err);
	memory_wipe(key, sizeof(key));
	return setup;
}

static int cache_link_wait(const struct cache_link *link, double deadline, struct error *err)
{
	struct pollfd ready = { .fd = link->fd,
				.events = tls_wants_write(link->tls) ? POLLOUT : POLLIN };

	if (clock_now() >= deadline || poll(&ready, 1, clock_poll_ms(deadline)) == 0)
		return error_set(err, "connection timed out");
	return 0;
}

struct cache_link *cache_link_new(int fd, struct tls_setup *setup, bool dials, double deadline,
				  struct error *err)
{
	struct cache_link *link = xcalloc(1, sizeof(*link));
	int status = -1;

	link->fd = fd;
	link->tls = tls_new(setup, fd, dials, err);
	while (link->tls && (status = tls_handshake(link->tls, err)) == 0)
		if (cache_link_wait(link, deadline, err) < 0)
			break;
	if (status != 1) {
		cache_link_free(link);
		return NULL;
	}
	tcp_path_tune(fd);
	return link;
}

int cache_link_write(struct cache_link *link, const struct buf *bytes, struct error *err)
{
	size_t done = 0;
	int flushed;

	while (done < bytes->length) {
		long put = tls_write(link->tls, bytes->data + done, bytes->length - done, err);

		if (put < 0 ||
		    (put == 0 && cache_link_wait(link, clock_now() + 2 * BLOCK_STALL_S, err) < 0))
			return -1;
		done += (size_t)put;
	}
	while ((flushed = tls_flush(link->tls, err)) == 0)
		if (cache_link_wait(link, clock_now() + 2 * BLOCK_STALL_S, err) < 0)
			return -1;
	return flushed < 0 ? -1 : 0;
}

int cache_link_send(struct cache_link *link, struct json *message, struct error *err)
{
	SCOPED_BUF struct buf bytes = { 0 };

	block_put_message(&bytes, message);
	return cache_link_write(link, &bytes, err);
}

int cache_link_peek(struct cache_link *link, struct block *block, double deadline,
		    struct error *err)
{
	struct buf *in = &link->reader.in;
	int found;

	while ((found = block_peek(&link->reader, block, err)) == 0) {
		long got = tls_read(link->tls, buf_reserve(in, BLOCK_BYTES), BLOCK_BYTES, err);

		if (got < 0 || (got == 0 && cache_link_wait(link, deadline, err) < 0))
			return -1;
		in->length += (size_t)got;
	}
	return found < 0 ? -1 : 0;
}

struct json *cache_link_receive(struct cache_link *link, double deadline, struct error *err)
{
	struct block block;

	if (cache_link_peek(link, &block, deadline, err) < 0)
		return NULL;
	return block_take_message(&link->reader, &block, err);
}

void cache_link_free(struct cache_link *link)
{
	if (!link)
		return;
	tls_close(link->tls);
	file_close(&link->fd);
	block_reader_release(&link->reader);
	free(link);
}
