/*
 * Passes cached files between hosts. Every connection has a thread. The dialling side sends
 * {to, round, serves}, and the other side confirms with {}: private addresses are not unique,
 * so a connection may lead to another host of the upload. Then the receiver sends its request.
 */
#define _GNU_SOURCE /* memfd_create */
#include "runtime/agent/cache_peer.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/stream/gzip.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"
#include "runtime/agent/address.h"
#include "runtime/agent/cache.h"
#include "runtime/agent/cache_link.h"
#include "runtime/agent/cache_store.h"
#include "runtime/transport/tls.h"

enum { HANDSHAKES = 256 }; /* limit of connections that are not authenticated yet */

static const double connect_s = 4;  /* ten round trips of 300 ms, or two lost SYN packets */
static const double look_s = 0.002; /* interval of checking for the next block to serve */

struct cache_peers {
	const struct cache_store *store;
	struct tls_setup *setup;
	uint64_t id;
	int listener;
	pthread_t acceptor;
	atomic_bool closing;
	atomic_int handshakes;
	struct buf program;	       /* served in place of files, unless it is empty */
	_Atomic uint64_t begun, ended; /* numbers of rounds, from 1 */

	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct cache_link *parent; /* lock: a connection to the parent in `parent_round` */
	uint64_t parent_round;	   /* lock */
	struct error dial_error;   /* lock: the last one */
};

struct connection {
	struct cache_peers *peers;
	int fd;	       /* accepted; -1: to be dialled, with the members below */
	char *address; /* owned */
	uint16_t port;
	uint64_t to, round;
	bool serves;
};

/* Waits until the file has `end` bytes. Fails once they cannot arrive in this round any more. */
static int await_bytes(struct cache_peers *peers, struct cache_link *link, uint64_t round,
		       const struct store_file *file, uint64_t end)
{
	double began = clock_now(), signalled = began;

	for (;;) {
		bool over = peers->ended >= round ||
			    (peers->begun < round && clock_now() > began + BLOCK_STALL_S);

		if (file->held >= end)
			return 0;
		if (over)
			return -1;
		if (clock_now() > signalled + 1) {
			signalled = clock_now();
			if (cache_link_send(link, json_object_new(), IGNORE_ERROR) < 0)
				return -1;
		}
		clock_sleep(look_s);
	}
}

/* While a partial file is arriving, the file that it will replace is damaged. */
static int open_file(const struct store_file *file)
{
	int fd = file->partial >= 0 ? open(file->partial_path, O_RDONLY | O_CLOEXEC) : -1;

	if (fd >= 0)
		return fd;
	fd = open(file->path, O_RDONLY | O_CLOEXEC);
	if ((uint64_t)lseek(fd, 0, SEEK_END) == file->bytes)
		return fd;
	file_close(&fd);
	fd = memfd_create("part", MFD_CLOEXEC);
	if (!cache_repack(file->path, file->bytes, fd))
		file_close(&fd);
	return fd;
}

static int serve_file(struct cache_peers *peers, struct cache_link *link, uint64_t round,
		      struct block block, struct block_packer *packer)
{
	const struct store_file *file = &peers->store->files[block.file];
	SCOPED_FREE char *bytes = xmalloc(BLOCK_BYTES);
	SCOPED_BUF struct buf out = { 0 };
	SCOPED(file_close) int fd = -1;

	for (block.payload = bytes; block.offset < file->bytes; block.offset += block.length) {
		double began;

		block.length = numbers_min(BLOCK_BYTES, file->bytes - block.offset);
		if (await_bytes(peers, link, round, file, block.offset + block.length) < 0)
			break;
		fd = fd < 0 ? open_file(file) : fd;
		if (pread(fd, bytes, block.length, (off_t)block.offset) != (ssize_t)block.length)
			break;
		out.length = 0;
		block_put(&out, packer, &block);
		began = clock_now();
		if (cache_link_write(link, &out, IGNORE_ERROR) < 0)
			break;
		block_packer_waited(packer, clock_now() - began);
	}
	return block.offset < file->bytes ? -1 : 0;
}

/* The receiver notices and reports every failure. */
static void serve(struct cache_peers *peers, struct cache_link *link, uint64_t round)
{
	SCOPED_JSON struct json *request =
		cache_link_receive(link, clock_now() + BLOCK_STALL_S, IGNORE_ERROR);
	const struct json *files = json_get(request, "files");
	struct block_packer packer = { 0 };

	for (size_t i = 0; i < json_size(files); i++) {
		uint64_t file = json_get_count(json_at(files, i), "file", UINT64_MAX);
		struct block first = { .file = (uint32_t)file,
				       .offset = json_get_count(json_at(files, i), "offset", 0) };

		if (file >= peers->store->count ||
		    serve_file(peers, link, round, first, &packer) < 0)
			break;
	}
	cache_link_free(link);
}

/* Keeps the first connection to the parent of a round. */
static void offer_parent(struct cache_peers *peers, struct cache_link *link, uint64_t round)
{
	pthread_mutex_lock(&peers->lock);
	if (round > peers->parent_round) {
		cache_link_free(peers->parent);
		peers->parent = link;
		peers->parent_round = round;
		pthread_cond_broadcast(&peers->changed);
	} else {
		cache_link_free(link);
	}
	pthread_mutex_unlock(&peers->lock);
}

static struct cache_link *greet_dialled(const struct connection *connection, struct error *err)
{
	double deadline = clock_now() + connect_s;
	struct cache_link *link;
	struct json *message;
	int fd;

	if (sock_connect(&fd, connection->address, connection->port, deadline, err) < 0)
		return NULL;
	link = cache_link_new(fd, connection->peers->setup, true, deadline, err);
	if (!link)
		return NULL;
	message = json_object_new();
	json_add_count(message, "to", connection->to);
	json_add_count(message, "round", connection->round);
	json_add_bool(message, "serves", connection->serves);
	if (cache_link_send(link, message, err) < 0 ||
	    !(message = cache_link_receive(link, deadline, err))) {
		cache_link_free(link);
		return NULL;
	}
	json_free(message);
	return link;
}

static struct cache_link *greet_accepted(struct connection *connection, struct error *err)
{
	struct cache_peers *peers = connection->peers;
	double deadline = clock_now() + connect_s;
	struct cache_link *link =
		cache_link_new(connection->fd, peers->setup, false, deadline, err);
	SCOPED_JSON struct json *message = NULL;

	peers->handshakes--;
	if (link && peers->program.length) {
		if (cache_link_write(link, &peers->program, err) == 0)
			tls_end(link->tls);
	} else if (link) {
		message = cache_link_receive(link, deadline, err);
	}
	connection->round = json_get_count(message, "round", 0);
	connection->serves = !json_get_bool(message, "serves", false);
	if (json_get_count(message, "to", UINT64_MAX) != peers->id ||
	    cache_link_send(link, json_object_new(), err) < 0) {
		cache_link_free(link);
		link = NULL;
	}
	return link;
}

static void *connection_main(void *arg)
{
	struct connection *connection = arg;
	struct cache_peers *peers = connection->peers;
	struct error err;
	struct cache_link *link = connection->address ? greet_dialled(connection, &err)
						      : greet_accepted(connection, &err);

	if (link && connection->serves) {
		serve(peers, link, connection->round);
	} else if (link) {
		offer_parent(peers, link, connection->round);
	} else if (connection->address && !connection->serves) {
		pthread_mutex_lock(&peers->lock);
		peers->dial_error = err;
		error_prefix(&peers->dial_error, "%s, port %u", connection->address,
			     connection->port);
		pthread_mutex_unlock(&peers->lock);
	}
	free(connection->address);
	free(connection);
	return NULL;
}

static void connection_start(struct connection connection)
{
	struct connection *copy = xmalloc(sizeof(*copy));

	*copy = connection;
	if (thread_start_detached(connection_main, copy, IGNORE_ERROR) == 0)
		return;
	connection.peers->handshakes -= connection.fd >= 0;
	file_close(&connection.fd);
	free(connection.address);
	free(copy);
}

static void dial(struct cache_peers *peers, const struct json *peer, bool serves)
{
	const struct json *addresses = json_get(peer, "addresses");

	for (size_t i = 0; i < json_size(addresses); i++) {
		const struct json *at = json_at(addresses, i);

		connection_start(
			(struct connection){ .peers = peers,
					     .fd = -1,
					     .address = xstrdup(json_get_text(at, "address")),
					     .port = (uint16_t)json_get_count(at, "port", 0),
					     .to = json_get_count(peer, "id", 0),
					     .round = peers->begun,
					     .serves = serves });
	}
}

static void *accept_main(void *arg)
{
	struct cache_peers *peers = arg;
	struct pollfd ready = { .fd = peers->listener, .events = POLLIN };

	while (poll(&ready, 1, -1) != 0 && !peers->closing) {
		int fd = peers->handshakes < HANDSHAKES ? sock_accept(peers->listener) : -1;

		if (fd < 0) {
			clock_sleep(look_s);
			continue;
		}
		peers->handshakes++;
		connection_start((struct connection){ .peers = peers, .fd = fd });
	}
	return NULL;
}

/* A host that cannot listen can still dial. */
static void try_to_listen(struct cache_peers *peers, const struct json *request, struct json *reply)
{
	if (address_listen(&peers->listener, request, reply, IGNORE_ERROR) == 0 &&
	    pthread_create(&peers->acceptor, NULL, accept_main, peers) != 0) {
		file_close(&peers->listener);
		json_remove(reply, "port");
	}
}

static int pack_program(struct buf *out, struct error *err)
{
	SCOPED_BUF struct buf program = { 0 };

	if (file_read(&program, "/proc/self/exe", 1 << 30, err) < 0)
		return -1;
	gzip_pack(out, program.data, program.length);
	return 0;
}

struct cache_peers *cache_peers_new(const struct cache_store *store, const struct json *request,
				    struct json *reply, struct error *err)
{
	struct cache_peers *peers = xcalloc(1, sizeof(*peers));

	peers->setup = cache_link_setup(json_get_text(request, "key"), err);
	if (!peers->setup ||
	    (json_get_bool(request, "program", false) && pack_program(&peers->program, err) < 0)) {
		tls_setup_free(peers->setup);
		free(peers);
		return NULL;
	}
	peers->store = store;
	peers->id = json_get_count(request, "id", 0);
	peers->listener = -1;
	pthread_mutex_init(&peers->lock, NULL);
	clock_cond_init(&peers->changed);
	try_to_listen(peers, request, reply);
	return peers;
}

void cache_peers_close_port(struct cache_peers *peers)
{
	if (peers->listener < 0)
		return;
	peers->closing = true;
	shutdown(peers->listener, SHUT_RDWR); /* ends the acceptor's poll */
	pthread_join(peers->acceptor, NULL);
	file_close(&peers->listener);
}

void cache_peers_begin(struct cache_peers *peers, uint64_t round, const struct json *children)
{
	peers->begun = round;
	for (size_t i = 0; i < json_size(children); i++)
		dial(peers, json_at(children, i), true);
}

void cache_peers_end(struct cache_peers *peers)
{
	peers->ended = peers->begun;
}

static struct cache_link *await_parent(struct cache_peers *peers, const struct json *parent,
				       struct error *err)
{
	double deadline = clock_now() + connect_s;
	struct cache_link *link = NULL;

	pthread_mutex_lock(&peers->lock);
	error_set(&peers->dial_error, "no connection within %g seconds", connect_s);
	dial(peers, parent, false);
	while (peers->parent_round < peers->begun &&
	       thread_wait(&peers->changed, &peers->lock, deadline))
		;
	if (peers->parent_round == peers->begun)
		link = TAKE(peers->parent);
	*err = peers->dial_error;
	pthread_mutex_unlock(&peers->lock);
	return link;
}

struct cache_link *cache_peers_request(struct cache_peers *peers, const struct json *parent,
				       const struct json *files, struct error *err)
{
	struct cache_link *link = await_parent(peers, parent, err);
	struct json *request, *wanted;

	if (!link)
		return NULL;
	request = json_object_new();
	wanted = json_add_array(request, "files");
	for (size_t i = 0; i < json_size(files); i++) {
		struct json *entry = json_add_object(wanted, NULL);
		uint64_t file = json_count(json_at(files, i), 0);

		json_add_count(entry, "file", file);
		json_add_count(entry, "offset", peers->store->files[file].held);
	}
	if (cache_link_send(link, request, err) == 0)
		return link;
	cache_link_free(link);
	return NULL;
}
