/* The orchestrator's connection to the service `cache` on a host. */
#include "lib/provision/upload/upload_agent.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/ssh/ssh.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"

enum { POLL_MS = 100 };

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
	SCOPED_BUF struct buf bytes = { .secret = true };

	block_put_message(&bytes, request);
	if (upload_write(agent->link.child.process.in, &bytes, agent->stop, IGNORE_ERROR) < 0)
		file_close(&agent->link.child.process.in);
}

static int explain_failure(struct agent *link, struct error *err)
{
	const char *text;

	if (link->child.state == CHILD_INTERRUPTED)
		return child_explain(&link->child, err);
	if (link->child.state == CHILD_TIMED_OUT)
		return error_set(err, "no response for %g seconds; run again to resume the upload",
				 BLOCK_STALL_S);
	text = agent_stderr(link);
	if (link->child.status.reason[0])
		return error_set(err, "%s; run again to resume the upload",
				 link->child.status.reason);
	return error_set(err, "the remote dstrain process exited during the upload: %s%s",
			 text[0] ? text : "no error message",
			 strstr(text, "ermission denied") ? "; " CACHE_NOEXEC_ADVICE : "");
}

/* The reader skips the greeting, like any other text before the first block. */
static struct json *next_message(struct upload_agent *agent, struct error *err)
{
	struct child *child = &agent->link.child;
	double deadline = clock_now() + BLOCK_STALL_S;
	struct block block;
	int found;

	while ((found = block_peek(&agent->reader, &block, err)) == 0) {
		if (child->process.out < 0 || !child_pump(child, deadline)) {
			explain_failure(&agent->link, err);
			return NULL;
		}
		if (child->output.length)
			deadline = clock_now() + BLOCK_STALL_S;
		buf_add(&agent->reader.in, child->output.data, child->output.length);
		buf_consume(&child->output, child->output.length);
	}
	return found < 0 ? NULL : block_take_message(&agent->reader, &block, err);
}

int upload_agent_await(struct upload_agent *agent, upload_beat *beat, void *arg, struct error *err)
{
	struct json *message;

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
	if (json_has_text(message, "kind", "host"))
		return error_set(err, "%s", json_get_text(message, "problem"));
	return 0;
}

/* Addresses end up in scripts for other hosts, so only numeric ones pass. */
static void add_address(struct json *addresses, struct host_endpoint at)
{
	const char *address = at.address;
	struct json *entry;

	if (!at.port || !address[0] || address[strspn(address, "0123456789abcdefABCDEF.:")] ||
	    sock_is_loopback(address))
		return;
	entry = json_add_object(addresses, NULL);
	json_add_text(entry, "address", address);
	json_add_count(entry, "port", at.port);
}

static struct json *peer_new(const struct upload_agent *agent, uint64_t id)
{
	struct json *peer = json_object_new(), *addresses = json_array_new();
	SCOPED_FREE char *dialled = ssh_server_address(agent->session->ssh);
	struct host_endpoint own = { json_get_text(agent->reply, "address"),
				     (uint16_t)json_get_count(agent->reply, "port", 0) };
	struct host_endpoint public = host_public(agent->session->host, dialled, own.port);

	add_address(addresses, own);
	if (own.address && strcmp(own.address, public.address) != 0 && !agent->session->network[0])
		add_address(addresses, public);
	json_add_count(peer, "id", id);
	json_add(peer, "addresses", addresses);
	return peer;
}

int upload_agent_open(struct upload_agent *agent, struct json *request, struct error *err)
{
	const struct host *host = agent->session->host;
	uint64_t id = json_get_count(request, "id", 0);
	bool is_fixed = strcmp(json_get_text(request, "ports"), "0") != 0;

	agent->link.child.stop = agent->stop;
	if (agent_start(&agent->link, agent->session, "cache", err) < 0) {
		json_free(request);
		return -1;
	}
	json_add_text(request, "do", "open");
	json_add_text(request, "directory", agent->session->cache_dir);
	json_add_text(request, "network", host_session_network(agent->session));
	json_add_text(request, "data_addr", host->data_addr ? host->data_addr : "");
	upload_agent_send(agent, request);
	if (upload_agent_await(agent, NULL, NULL, err) < 0)
		return error_prefix(err, "%s", host->name);
	agent->peer = peer_new(agent, id);
	agent->holds_port = is_fixed && json_get(agent->reply, "port");
	return 0;
}

void upload_agent_free_port(struct upload_agent *agent)
{
	struct json *request;

	if (!agent->holds_port)
		return;
	request = json_object_new();
	json_add_text(request, "do", "close");
	upload_agent_send(agent, request);
	upload_agent_await(agent, NULL, NULL, IGNORE_ERROR);
}

void upload_agent_release(struct upload_agent *agent)
{
	agent_release(&agent->link);
	block_reader_release(&agent->reader);
	json_free(agent->reply);
	json_free(agent->peer);
	*agent = (struct upload_agent){ .session = agent->session, .stop = agent->stop };
}
