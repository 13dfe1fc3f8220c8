/* The orchestrator's connection to `dstrain cache` on a host. */
#include "lib/provision/upload_agent.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/host_session.h"
#include "lib/ssh/ssh.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/process_run.h"
#include "lib/system/sock.h"

enum { POLL_MS = 100, ERRORS_BYTES = 400 };

int upload_key(char key[DIGEST_HEX], struct error *err)
{
	unsigned char bytes[32];
	int status = random_bytes(bytes, sizeof(bytes), err);

	digest_bytes(key, bytes, sizeof(bytes));
	memory_wipe(bytes, sizeof(bytes));
	return status;
}

int upload_write(int fd, const struct buf *bytes, const volatile int *stop, struct error *err)
{
	double deadline = clock_now() + 2 * BLOCK_STALL_S;

	for (size_t done = 0; done < bytes->length;) {
		ssize_t sent = send(fd, bytes->data + done, bytes->length - done,
				    MSG_NOSIGNAL | MSG_DONTWAIT);

		if (sent < 0 && errno != EAGAIN && errno != EINTR)
			return error_set(err, "the SSH channel was closed");
		if (sent > 0)
			done += (size_t)sent;
		else if (*stop || clock_now() > deadline)
			return error_set(err, *stop ? "interrupted" : "the upload stalled");
		else
			poll(&(struct pollfd){ .fd = fd, .events = POLLOUT }, 1, POLL_MS);
	}
	return 0;
}

/* The agent may have ended; the wait for its reply then reports why. */
void upload_agent_send(struct upload_agent *agent, struct json *request)
{
	struct buf bytes = { .secret = true };
	struct error ignored;

	block_put_message(&bytes, request);
	if (upload_write(agent->process.in, &bytes, agent->stop, &ignored) < 0)
		file_close(&agent->process.in);
	buf_release(&bytes);
}

static void read_errors(struct upload_agent *agent)
{
	struct buf *errors = &agent->errors;

	process_read(&agent->process.err, errors, ERRORS_BYTES);
	if (errors->length > ERRORS_BYTES)
		buf_consume(errors, errors->length - ERRORS_BYTES);
}

static int explain_end(struct upload_agent *agent, struct error *err)
{
	struct process_status status = { 0 };
	double deadline = clock_now() + 2;
	char *text;

	while (agent->process.err >= 0 &&
	       poll(&(struct pollfd){ .fd = agent->process.err, .events = POLLIN }, 1,
		    clock_poll_ms(deadline)) > 0)
		read_errors(agent);
	process_wait(&agent->process, deadline, &status);
	if (status.reason[0])
		return error_set(err, "%s; run again to resume the upload", status.reason);
	text = buf_take(&agent->errors);
	for (char *c = text; *c; c++)
		if ((unsigned char)*c < ' ')
			*c = c[1] ? ' ' : '\0';
	error_set(err, "the remote dstrain process exited during the upload: %s%s",
		  text[0] ? text : "no error message",
		  strstr(text, "ermission denied")
			  ? "; if the cache is mounted noexec, " CACHE_ADVICE
			  : "");
	free(text);
	return -1;
}

static struct json *next_message(struct upload_agent *agent, struct error *err)
{
	double deadline = clock_now() + BLOCK_STALL_S;
	struct block block;
	int found;

	while ((found = block_peek(&agent->reader, &block, err)) == 0) {
		struct pollfd polls[] = { { .fd = agent->process.out, .events = POLLIN },
					  { .fd = agent->process.err, .events = POLLIN } };

		poll(polls, ARRAY_SIZE(polls), POLL_MS);
		if (polls[1].revents)
			read_errors(agent);
		if (*agent->stop)
			found = error_set(err, "interrupted");
		else if (polls[0].revents && block_fill(&agent->reader, polls[0].fd) < 0)
			found = explain_end(agent, err);
		else if (!polls[0].revents && clock_now() > deadline)
			found = error_set(
				err, "no response for %g seconds; run again to resume the upload",
				BLOCK_STALL_S);
		if (found < 0)
			break;
	}
	return found < 0 ? NULL : block_take_message(&agent->reader, &block, err);
}

int upload_agent_await(struct upload_agent *agent, upload_beat *beat, void *arg, struct error *err)
{
	struct json *message;
	const char *kind;

	while ((message = next_message(agent, err)) && !json_get(message, "files")) {
		int status = beat ? beat(arg, message, err) : 0;

		json_free(message);
		if (status < 0)
			return -1;
	}
	if (!message)
		return -1;
	json_free(agent->reply);
	agent->reply = message;
	kind = json_get_text(message, "kind");
	if (kind && strcmp(kind, "host") == 0)
		return error_set(err, "%s", json_get_text(message, "problem"));
	return 0;
}

/* Addresses end up in scripts for other hosts, so only numeric ones pass. */
static void add_address(struct json *addresses, const char *address)
{
	for (size_t i = 0; address && i < json_size(addresses); i++)
		if (strcmp(json_text(json_at(addresses, i)), address) == 0)
			return;
	if (address && address[0] && !address[strspn(address, "0123456789abcdefABCDEF.:")] &&
	    !sock_is_loopback(address))
		json_add_text(addresses, NULL, address);
}

/* Behind NAT, `data_addr` or the address that SSH dialled differs from the one that the host
 * listens on. */
static struct json *peer_new(const struct upload_agent *agent, uint64_t id)
{
	struct json *peer = json_object_new(), *addresses = json_array_new();
	uint64_t port = json_get_count(agent->reply, "port", 0);
	const char *data_addr = agent->session->host->data_addr;
	char *dialled = ssh_server_address(agent->session->ssh);

	if (port) {
		add_address(addresses, json_get_text(agent->reply, "address"));
		add_address(addresses, data_addr ? data_addr : dialled);
	}
	json_add_count(peer, "id", id);
	json_add(peer, "addresses", addresses);
	json_add_count(peer, "port", port);
	free(dialled);
	return peer;
}

int upload_agent_open(struct upload_agent *agent, struct json *request, struct error *err)
{
	const struct host *host = agent->session->host;
	uint64_t id = json_get_count(request, "id", 0);

	if (host_session_start(agent->session, "cache", &agent->process, err) < 0) {
		json_free(request);
		return -1;
	}
	json_add_text(request, "do", "open");
	json_add_text(request, "directory", agent->session->cache_dir);
	json_add_text(request, "network", host->network ? host->network : "");
	json_add_text(request, "data_addr", host->data_addr ? host->data_addr : "");
	upload_agent_send(agent, request);
	if (upload_agent_await(agent, NULL, NULL, err) < 0)
		return error_prefix(err, "%s", host->name);
	agent->peer = peer_new(agent, id);
	return 0;
}

void upload_agent_free_port(struct upload_agent *agent, const char *ports)
{
	struct json *request;
	struct error ignored;

	if (strcmp(ports, "0") == 0 || !json_get_count(agent->peer, "port", 0))
		return;
	request = json_object_new();
	json_add_text(request, "do", "close");
	upload_agent_send(agent, request);
	upload_agent_await(agent, NULL, NULL, &ignored);
}

void upload_agent_release(struct upload_agent *agent)
{
	process_release(&agent->process);
	block_reader_release(&agent->reader);
	buf_release(&agent->errors);
	json_free(agent->reply);
	json_free(agent->peer);
	*agent = (struct upload_agent){ .session = agent->session, .stop = agent->stop };
}
