/*
 * Set-up of shared memory between the ranks of one host. The lowest rank is the leader:
 *
 *	leader                                  each other one
 *	creates memory, listens, sends its path
 *	                                        connects, sends proof and its eventfd
 *	              all agree that all are connected
 *	sends proof, memory, all eventfds
 *	                                        maps the memory
 *	              all agree that all have it
 *
 * The proof is a MAC of the leader's nonce with the run's key, which is never sent.
 */
#include "runtime/transport/host.h"

#include <assert.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/transport/fd_socket.h"
#include "runtime/transport/pipe.h"
#include "runtime/transport/segment.h"
#include "runtime/transport/transport.h"
#include "runtime/transport/wakeup.h"

enum { NONCE_BYTES = 32, PROOF_BYTES = 32, VOTE_BYTES = 200, RANKS_MAX = FD_SOCKET_FDS - 1 };

/* Reason why a rank cannot share memory, or "". */
struct vote {
	char text[VOTE_BYTES];
};

/* First message of the leader. */
struct offer {
	struct vote vote;
	char path[FD_SOCKET_PATH];
	unsigned char nonce[NONCE_BYTES];
};

/* Message sent with file descriptors. */
struct credential {
	unsigned char number; /* index of the rank on this host */
	unsigned char proof[PROOF_BYTES];
};

struct host_memory {
	struct segment segment;
	struct net_shared shared;
	int *places; /* shared.places */
	int me, count;
	int *wake_fds; /* [count] eventfds, or -1 */
};

/* State during the set-up. The leader has index 0. */
struct setup {
	const struct net_env *env;
	const struct host_link *link;
	struct host_memory *memory;
	int *ranks;   /* [count] ranks of this host, ascending */
	int *sockets; /* [count] the leader's sockets to each other rank; another rank's socket to
			 the leader at 0 */
	struct fd_socket fd_socket;
	struct offer offer;
	int memory_fd;
};

/* The MAC by which rank `number` of the host proves to rank `to` that it has the key. */
static void prove(const struct setup *m, int number, int to, unsigned char proof[PROOF_BYTES])
{
	unsigned char message[NONCE_BYTES + 2];
	unsigned length = 0;

	memcpy(message, m->offer.nonce, NONCE_BYTES);
	message[NONCE_BYTES] = (unsigned char)number;
	message[NONCE_BYTES + 1] = (unsigned char)to;
	HMAC(EVP_sha256(), m->env->key, NET_KEY_BYTES, message, sizeof(message), proof, &length);
	assert(length == PROOF_BYTES);
}

static bool is_proven(const struct setup *m, const struct credential *credential, int to)
{
	unsigned char expected[PROOF_BYTES];

	prove(m, credential->number, to, expected);
	return CRYPTO_memcmp(credential->proof, expected, PROOF_BYTES) == 0;
}

/* Sends a message with descriptors to rank `to` of the host. */
static int pass(struct setup *m, int to, const int *fds, int count, struct error *err)
{
	struct credential credential = { .number = (unsigned char)m->memory->me };

	prove(m, credential.number, to, credential.proof);
	return fd_socket_pass(m->sockets[to], &credential, sizeof(credential), fds, count, err);
}

static int open_fd_socket(struct setup *m, struct error *err)
{
	const struct net_env *env = m->env;

	if (wakeup_fd_open(&m->memory->wake_fds[0], err) < 0 ||
	    segment_make(&m->memory_fd, m->memory->count, err) < 0 ||
	    random_bytes(m->offer.nonce, NONCE_BYTES, err) < 0 ||
	    fd_socket_open(&m->fd_socket, env->job, env->view, env->rank, err) < 0)
		return -1;
	memcpy(m->offer.path, m->fd_socket.path, sizeof(m->offer.path));
	return 0;
}

static int connect_leader(struct setup *m, struct error *err)
{
	int *wake_fd = &m->memory->wake_fds[m->memory->me];

	if (wakeup_fd_open(wake_fd, err) < 0)
		return -1;
	m->offer.path[FD_SOCKET_PATH - 1] = '\0';
	m->sockets[0] = fd_socket_connect(m->offer.path, err);
	return m->sockets[0] < 0 ? -1 : pass(m, 0, wake_fd, 1, err);
}

/* Authenticates a connection that has sent its credential, or drops it. */
static void admit(struct setup *m, int fd)
{
	struct host_memory *memory = m->memory;
	struct credential credential;
	struct error err;
	int wake_fd;

	if (fd_socket_take(fd, &credential, sizeof(credential), &wake_fd, 1, 0, &err) < 0) {
		close(fd);
	} else if (credential.number == 0 || credential.number >= memory->count ||
		   m->sockets[credential.number] >= 0 || !is_proven(m, &credential, 0)) {
		close(fd);
		close(wake_fd);
	} else {
		m->sockets[credential.number] = fd;
		memory->wake_fds[credential.number] = wake_fd;
	}
}

static int give_memory(struct setup *m, struct error *err)
{
	struct host_memory *memory = m->memory;
	int fds[1 + RANKS_MAX], fd;

	while ((fd = fd_socket_accept(&m->fd_socket)) >= 0)
		admit(m, fd);
	fds[0] = m->memory_fd;
	for (int i = 0; i < memory->count; i++) {
		fds[1 + i] = memory->wake_fds[i];
		if (fds[1 + i] < 0)
			return error_set(err,
					 "rank %d did not connect to the Unix socket used to set "
					 "up shared memory",
					 m->ranks[i]);
	}
	for (int i = 1; i < memory->count; i++)
		if (pass(m, i, fds, 1 + memory->count, err) < 0)
			return -1;
	return segment_map(&memory->segment, m->memory_fd, memory->count, err);
}

static int take_memory(struct setup *m, struct error *err)
{
	struct host_memory *memory = m->memory;
	int fds[1 + RANKS_MAX];
	struct credential credential;

	if (fd_socket_take(m->sockets[0], &credential, sizeof(credential), fds, 1 + memory->count,
			   m->env->timeout_s, err) < 0)
		return -1;
	m->memory_fd = fds[0];
	for (int i = 0; i < memory->count; i++) {
		file_close(&memory->wake_fds[i]);
		memory->wake_fds[i] = fds[1 + i];
	}
	if (credential.number != 0 || !is_proven(m, &credential, memory->me))
		return error_set(
			err,
			"the process on the shared memory setup socket failed to authenticate");
	return segment_map(&memory->segment, m->memory_fd, memory->count, err);
}

static void close_all(int *fds, int count)
{
	for (int i = 0; i < count; i++)
		file_close(&fds[i]);
}

/* Keeps the first refusal. */
static void vote_no(struct vote *vote, int rank, const char *why)
{
	if (!vote->text[0])
		snprintf(vote->text, sizeof(vote->text), "rank %d: %.160s", rank, why);
}

/* Terminates the text of a received vote. */
static void end_text(struct vote *vote)
{
	vote->text[VOTE_BYTES - 1] = '\0';
}

static int host_broadcast(const struct setup *m, const void *bytes, size_t length,
			  struct error *err)
{
	for (int i = 1; i < m->memory->count; i++)
		if (m->link->send_to(m->link->arg, m->ranks[i], bytes, length, err) < 0)
			return -1;
	return 0;
}

/* All ranks vote, and get the same result. */
static int host_agree(const struct setup *m, struct vote *vote, struct error *err)
{
	const struct host_link *link = m->link;
	struct vote other;

	if (m->memory->me > 0) {
		if (link->send_to(link->arg, m->ranks[0], vote, sizeof(*vote), err) < 0)
			return -1;
		if (link->receive_from(link->arg, m->ranks[0], vote, sizeof(*vote), err) < 0)
			return -1;
		end_text(vote);
		return 0;
	}
	for (int i = 1; i < m->memory->count; i++) {
		if (link->receive_from(link->arg, m->ranks[i], &other, sizeof(other), err) < 0)
			return -1;
		end_text(&other);
		if (!vote->text[0])
			*vote = other;
	}
	return host_broadcast(m, vote, sizeof(*vote), err);
}

/* -1: the link failed. Otherwise the result is the same on all ranks. */
static int run_setup(struct setup *m, struct vote *vote, struct error *err)
{
	bool leads = m->memory->me == 0;
	int rank = m->env->rank, status;
	struct error why;

	if (leads && open_fd_socket(m, &why) < 0)
		vote_no(&m->offer.vote, rank, why.text);
	if (leads && host_broadcast(m, &m->offer, sizeof(m->offer), err) < 0)
		return -1;
	if (!leads &&
	    m->link->receive_from(m->link->arg, m->ranks[0], &m->offer, sizeof(m->offer), err) < 0)
		return -1;
	*vote = m->offer.vote;
	end_text(vote);
	if (vote->text[0])
		return 0;
	if (!leads && connect_leader(m, &why) < 0)
		vote_no(vote, rank, why.text);
	status = host_agree(m, vote, err);
	if (status < 0 || vote->text[0])
		return status;
	if ((leads ? give_memory(m, &why) : take_memory(m, &why)) < 0)
		vote_no(vote, rank, why.text);
	if (leads)
		fd_socket_close(&m->fd_socket);
	close_all(m->sockets, m->memory->count); /* ends the wait of ranks at the other ends */
	return host_agree(m, vote, err);
}

/* The leader logs the result, once for each host. */
static void log_outcome(const struct setup *m, const struct vote *vote)
{
	const char *host = m->env->peers[m->env->rank].host;

	if (!vote->text[0])
		log_debug("rank %d uses shared memory with its %d peers on '%s'", m->env->rank,
			  m->memory->count - 1, host);
	else if (m->memory->me == 0)
		log_info("cannot use shared memory between the ranks on '%s'; falling back to TCP: "
			 "%s",
			 host, vote->text);
	else
		log_debug("rank %d cannot use shared memory: %s", m->env->rank, vote->text);
}

/* Assigns an index to each rank of this host. */
static struct host_memory *new_memory(const struct net_env *env, int *ranks)
{
	struct host_memory *memory = xcalloc(1, sizeof(*memory));
	size_t world = (size_t)env->world;

	memory->places = xcalloc(world, sizeof(int));
	memory->wake_fds = xcalloc(world, sizeof(int));
	for (int rank = 0; rank < env->world; rank++) {
		memory->wake_fds[rank] = -1;
		memory->places[rank] = -1;
		if (strcmp(env->peers[rank].host, env->peers[env->rank].host) != 0)
			continue;
		if (rank == env->rank)
			memory->me = memory->count;
		ranks[memory->count] = rank;
		memory->places[rank] = memory->count++;
	}
	return memory;
}

int host_share_memory(struct host_memory **out, const struct net_env *env,
		      const struct host_link *link, struct error *err)
{
	int *ranks = xcalloc((size_t)env->world, sizeof(int));
	struct host_memory *memory = new_memory(env, ranks);
	struct setup m = { .env = env,
			   .link = link,
			   .memory = memory,
			   .ranks = ranks,
			   .fd_socket = { .fd = -1 },
			   .memory_fd = -1 };
	struct vote vote = { "too many ranks" }; /* overwritten by run_setup */
	int status = 0;

	m.sockets = xcalloc((size_t)memory->count, sizeof(int));
	for (int i = 0; i < memory->count; i++)
		m.sockets[i] = -1;
	if (memory->count > 1 && memory->count <= RANKS_MAX)
		status = run_setup(&m, &vote, err);
	if (memory->count > 1 && status == 0)
		log_outcome(&m, &vote);
	fd_socket_close(&m.fd_socket);
	close_all(m.sockets, memory->count);
	file_close(&m.memory_fd);
	free(m.sockets);
	free(ranks);
	*out = NULL;
	if (memory->count < 2 || status < 0 || vote.text[0]) {
		host_free(memory);
		return status;
	}
	memory->shared = (struct net_shared){ .bytes = memory->segment.bytes,
					      .count = memory->count,
					      .places = memory->places };
	*out = memory;
	return 0;
}

void host_free(struct host_memory *memory)
{
	if (!memory)
		return;
	segment_release(&memory->segment);
	close_all(memory->wake_fds, memory->count);
	free(memory->wake_fds);
	free(memory->places);
	free(memory);
}

const struct net_shared *host_shared(const struct host_memory *memory)
{
	return &memory->shared;
}

struct pipe_sleeper *host_sleeper(const struct host_memory *memory)
{
	return segment_sleeper(&memory->segment, memory->me);
}

int host_wake_fd(const struct host_memory *memory)
{
	return memory->wake_fds[memory->me];
}

bool host_pipes(const struct host_memory *memory, int peer, struct pipe_end *in,
		struct pipe_end *out)
{
	int number = memory->places[peer];
	struct pipe_end end;

	if (number < 0 || number == memory->me)
		return false;
	end = (struct pipe_end){ .other = segment_sleeper(&memory->segment, number),
				 .wake_fd = memory->wake_fds[number] };
	*in = *out = end;
	in->memory = segment_pipe(&memory->segment, number, memory->me);
	out->memory = segment_pipe(&memory->segment, memory->me, number);
	return true;
}
