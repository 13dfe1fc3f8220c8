/* Receives data files into this host's cache and passes them on. */
#define _GNU_SOURCE /* pipe2 */
#include "runtime/agent/cache_agent.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/protocol/block.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/thread.h"
#include "runtime/agent/cache_lease.h"
#include "runtime/agent/cache_link.h"
#include "runtime/agent/cache_peer.h"
#include "runtime/agent/cache_store.h"
#include "runtime/agent/confinement.h"

static const double beat_s = 0.2;
static const double parent_silence_s = 10; /* a parent sends at least a message every second */

/* Stdin, or a pipe that a further SSH channel writes to. */
struct input {
	int fd, write_end;
	struct block_reader reader;
};

struct cache_agent {
	struct cache_store store;
	struct cache_peers *peers; /* NULL until `open` has succeeded */
	struct input inputs[BLOCK_CHANNELS];
	size_t input_count;
	struct cache_link *link; /* to the parent; NULL: blocks come from the inputs */
	const char *kind;	 /* of the current request's error */
	_Atomic uint64_t round, received;
	atomic_bool opened;
	pthread_mutex_t output;
};

/* A partial file stays, so that the next upload resumes it. */
static _Noreturn void agent_exit(struct cache_agent *agent, int status)
{
	cache_store_unclaim(&agent->store);
	cache_lease_end();
	_exit(status);
}

static void send_message(struct cache_agent *agent, struct json *message)
{
	SCOPED_BUF struct buf bytes = { 0 };

	block_put_message(&bytes, message);
	pthread_mutex_lock(&agent->output);
	if (file_write_all(STDOUT_FILENO, bytes.data, bytes.length) < 0)
		_exit(1);
	pthread_mutex_unlock(&agent->output);
}

static struct json *beat_new(const struct cache_agent *agent)
{
	struct json *beat = json_object_new();

	json_add_count(beat, "round", agent->round);
	json_add_count(beat, "received", agent->received);
	return beat;
}

static void *beat_main(void *arg)
{
	struct cache_agent *agent = arg;

	for (unsigned beats = 1;; beats++) {
		clock_sleep(beat_s);
		send_message(agent, beat_new(agent));
		if (agent->opened && beats % 25 == 0)
			cache_store_touch(&agent->store);
	}
	return NULL;
}

/* Opens the pipes for further channels, which find them in /proc. */
static struct json *open_pipes(struct cache_agent *agent)
{
	struct json *pipes = json_array_new();
	struct stat about;
	int ends[2];

	while (agent->input_count < BLOCK_CHANNELS && pipe2(ends, O_CLOEXEC) == 0) {
		struct json *entry = json_add_object(pipes, NULL);

		agent->inputs[agent->input_count++] = (struct input){ ends[0], ends[1] };
		json_add_count(entry, "pid", (uint64_t)getpid());
		json_add_count(entry, "fd", (uint64_t)ends[1]);
		json_add_count(entry, "inode", fstat(ends[1], &about) == 0 ? about.st_ino : 0);
	}
	return pipes;
}

static void close_pipes(struct cache_agent *agent)
{
	while (agent->input_count > 1) {
		struct input *input = &agent->inputs[--agent->input_count];

		file_close(&input->fd);
		file_close(&input->write_end);
		block_reader_release(&input->reader);
	}
}

/* Each input delivers blocks in ascending order, so the wanted one is always first in some input.
 * Returns that input's reader. */
static struct block_reader *await_input(struct cache_agent *agent, size_t file, struct block *block,
					struct error *err)
{
	double deadline = clock_now() + BLOCK_STALL_S;
	struct pollfd polls[BLOCK_CHANNELS];

	while (clock_now() < deadline) {
		for (size_t i = 0; i < agent->input_count; i++) {
			struct input *input = &agent->inputs[i];
			int found = block_peek(&input->reader, block, err);

			if (found < 0)
				return NULL;
			if (found && block->file == file &&
			    block->offset == agent->store.files[file].held)
				return &input->reader;
			polls[i] =
				(struct pollfd){ .fd = found ? -1 : input->fd, .events = POLLIN };
		}
		poll(polls, agent->input_count, clock_poll_ms(deadline));
		for (size_t i = 0; i < agent->input_count; i++)
			if (polls[i].revents &&
			    block_fill(&agent->inputs[i].reader, polls[i].fd) < 0)
				agent_exit(agent, 1);
	}
	error_set(err, "the upload stalled for %g seconds", BLOCK_STALL_S);
	return NULL;
}

static struct block_reader *await_link(struct cache_link *link, struct block *block,
				       struct error *err)
{
	while (cache_link_peek(link, block, clock_now() + parent_silence_s, err) == 0) {
		if (block->file != BLOCK_MESSAGE)
			return &link->reader;
		block_drop(&link->reader, block);
	}
	return NULL;
}

static int receive_file(struct cache_agent *agent, size_t index, struct error *err)
{
	static char bytes[BLOCK_BYTES];
	struct store_file *file = &agent->store.files[index];

	while (file->held < file->bytes) {
		struct block block;
		struct block_reader *reader = agent->link ? await_link(agent->link, &block, err)
							  : await_input(agent, index, &block, err);

		agent->kind = "stream";
		if (!reader || block_unpack(bytes, &block, err) < 0)
			return -1;
		if (block.file != index || block.offset != file->held ||
		    block.length > file->bytes - file->held)
			return error_set(err, "received a block of an uploaded file out of order "
					      "(protocol error)");
		block_drop(reader, &block);
		agent->kind = "host";
		if (store_file_append(file, bytes, block.length, err) < 0)
			return -1;
		agent->received += block.length;
	}
	return 0;
}

/* Claims lapse while the orchestrator is silent, and another process may have taken them over. */
static int check_claims(struct cache_agent *agent, const struct json *request, struct error *err)
{
	const struct json *files = json_get(request, "files");

	agent->kind = "claim";
	for (size_t i = 0; i < json_size(files); i++) {
		uint64_t index = json_count(json_at(files, i), UINT64_MAX);

		if (index >= agent->store.count || agent->store.files[index].partial < 0 ||
		    agent->store.files[index].held !=
			    json_count(json_at(json_get(request, "offsets"), i), 0))
			return error_set(err,
					 "another process modified the file during the upload");
	}
	return 0;
}

static int receive_all(struct cache_agent *agent, const struct json *request, struct error *err)
{
	const struct json *files = json_get(request, "files"),
			  *parent = json_get(request, "parent");
	int status = 0;

	if (parent) {
		agent->kind = "connect";
		agent->link = cache_peers_request(agent->peers, parent, files, err);
		status = agent->link ? 0 : -1;
	} else {
		struct json *beat = beat_new(agent);

		json_add(beat, "pipes", open_pipes(agent));
		send_message(agent, beat);
	}
	for (size_t i = 0; i < json_size(files) && status == 0; i++)
		status = receive_file(agent, json_count(json_at(files, i), 0), err);
	cache_link_free(agent->link);
	agent->link = NULL;
	close_pipes(agent);
	return status;
}

static int verify_all(struct cache_agent *agent, const struct json *files, struct error *err)
{
	int status = 0;

	for (size_t i = 0; i < json_size(files); i++) {
		struct store_file *file = &agent->store.files[json_count(json_at(files, i), 0)];
		int right = store_file_verify(file, err);

		if (right < 0) {
			agent->kind = "host";
			return -1;
		}
		if (!right) {
			agent->kind = "digest";
			status = error_set(err, "checksum mismatch in uploaded file '%s'",
					   file->path);
		}
	}
	return status;
}

static int do_transfer(struct cache_agent *agent, const struct json *request, struct error *err)
{
	const struct json *files = json_get(request, "files");
	int status;

	agent->received = 0;
	agent->round = json_get_count(request, "round", 0);
	cache_peers_begin(agent->peers, agent->round, json_get(request, "children"));
	status = check_claims(agent, request, err);
	if (status == 0 && json_size(files))
		status = receive_all(agent, request, err);
	cache_peers_end(agent->peers);
	return status < 0 ? -1 : verify_all(agent, files, err);
}

/* In a shared cache, only the host that writes a file touches its other versions. */
static void do_update(struct cache_agent *agent, const struct json *versions, const char *action)
{
	for (size_t i = 0; i < json_size(versions); i++) {
		const struct json *version = json_at(versions, i);
		uint64_t index = json_get_count(version, "file", UINT64_MAX);
		const char *digest = json_get_text(version, "digest");
		struct store_file *file;

		if (index >= agent->store.count || !digest ||
		    !json_get_bool(version, action, false))
			continue;
		file = &agent->store.files[index];
		if (strcmp(action, "extend") == 0)
			cache_store_extend(&agent->store, file, digest);
		else if (file->partial >= 0 || file->complete)
			cache_store_remove(&agent->store, file, digest);
	}
}

static int do_open(struct cache_agent *agent, const struct json *request, struct json *reply,
		   struct error *err)
{
	const char *directory = json_get_text(request, "directory");

	if (!directory || !confinement_allows_store(directory))
		return error_set(err, "received an invalid upload request (protocol error)");
	if (cache_store_open(&agent->store, directory, json_get(request, "files"), err) < 0)
		return -1;
	agent->opened = true;
	json_add(reply, "versions", cache_store_versions(&agent->store));
	agent->peers = cache_peers_new(&agent->store, request, reply, err);
	return agent->peers ? 0 : -1;
}

static int agent_do(struct cache_agent *agent, const struct json *request, struct json *reply,
		    struct error *err)
{
	if (!agent->peers)
		return do_open(agent, request, reply, err);
	if (cache_store_claim(&agent->store, err) < 0)
		return -1;
	if (json_has_text(request, "do", "transfer"))
		return do_transfer(agent, request, err);
	if (json_has_text(request, "do", "update")) {
		do_update(agent, json_get(request, "versions"), "extend");
		do_update(agent, json_get(request, "versions"), "remove");
	} else {
		cache_peers_close_port(agent->peers);
	}
	return 0;
}

static struct json *states_new(const struct cache_store *store)
{
	struct json *states = json_array_new();

	for (size_t i = 0; i < store->count; i++)
		if (store->files[i].partial >= 0 && !store->files[i].complete)
			json_add_count(states, NULL, store->files[i].held);
		else
			json_add_text(states, NULL, store->files[i].complete ? "complete" : "busy");
	return states;
}

static void agent_handle(struct cache_agent *agent, const struct json *request)
{
	struct json *reply = json_object_new();
	struct error err;
	int status;

	agent->kind = "host";
	status = agent_do(agent, request, reply, &err);
	if ((status == 0 || strcmp(agent->kind, "host") != 0) &&
	    cache_store_claim(&agent->store, &err) < 0) {
		agent->kind = "host";
		status = -1;
	}
	if (status < 0) {
		json_add_text(reply, "problem", err.text);
		json_add_text(reply, "kind", agent->kind);
	}
	json_add(reply, "files", states_new(&agent->store));
	send_message(agent, reply);
}

/* Skips the remaining blocks of a failed transfer. Releases the claims if the orchestrator is
 * silent: sshd may not notice a lost connection for a long time, and the next upload needs them. */
static struct json *await_request(struct cache_agent *agent, struct error *err)
{
	struct block_reader *reader = &agent->inputs[0].reader;
	struct pollfd ready = { .fd = STDIN_FILENO, .events = POLLIN };
	struct block block;
	int found;

	while ((found = block_peek(reader, &block, err)) >= 0) {
		if (found && block.file == BLOCK_MESSAGE)
			return block_take_message(reader, &block, err);
		if (found)
			block_drop(reader, &block);
		else if (poll(&ready, 1, clock_poll_ms(clock_now() + BLOCK_STALL_S / 3)) <= 0)
			cache_store_unclaim(&agent->store);
		else if (block_fill(reader, STDIN_FILENO) < 0)
			agent_exit(agent, 0);
	}
	return NULL;
}

int cache_agent_main(void)
{
	struct cache_agent agent = { .inputs = { { .fd = STDIN_FILENO } }, .input_count = 1 };
	struct json *request;
	struct error err;

	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* the write fails instead */
	cache_lease_take("upload");
	pthread_mutex_init(&agent.output, NULL);
	if (thread_start_detached(beat_main, &agent, &err) == 0)
		for (; (request = await_request(&agent, &err)); json_free(request))
			agent_handle(&agent, request);
	log_error("%s", err.text);
	agent_exit(&agent, 1);
}
