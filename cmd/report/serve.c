/* Serves the report over HTTP, to browsers on this machine (libevent). */
#include "cmd/report/serve.h"

#include <arpa/inet.h>
#include <errno.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/report/page.h"
#include "cmd/report/subject.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/system/digest.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

enum { TOKEN = 32, RANDOM_BYTES = TOKEN / 2, HEADER_BYTES = 16384, IDLE_S = 30 };

struct server {
	const struct page *page;
	char token[TOKEN + 1];
	struct event_base *base;
};

/* Web pages of others reach this address, too, but under their own names. */
static bool is_host_ours(const char *host)
{
	static const char *const names[] = { "127.0.0.1", "localhost", "[::1]" };

	for (size_t i = 0; host && i < ARRAY_SIZE(names); i++) {
		size_t length = strlen(names[i]);

		if (strncmp(host, names[i], length) == 0 &&
		    (!host[length] ||
		     (host[length] == ':' &&
		      strspn(host + length + 1, "0123456789") == strlen(host + length + 1))))
			return true;
	}
	return false;
}

/* Returns what follows "/TOKEN/", or NULL for another token, after the same time for each. */
static const char *past_token(const struct server *server, const char *uri)
{
	volatile unsigned char differences = 0;

	if (strlen(uri) < TOKEN + 2 || uri[0] != '/' || uri[TOKEN + 1] != '/')
		return NULL;
	for (size_t i = 0; i < TOKEN; i++)
		differences |= (unsigned char)(uri[i + 1] ^ server->token[i]);
	return differences ? NULL : uri + TOKEN + 2;
}

static void reply(struct evhttp_request *request, int status, const char *type,
		  const struct buf *text)
{
	static const char *const headers[][2] = {
		{ "Cache-Control", "no-store" },
		{ "Referrer-Policy", "no-referrer" },
		{ "X-Content-Type-Options", "nosniff" },
		{ "X-Frame-Options", "DENY" },
		{ "Cross-Origin-Resource-Policy", "same-origin" },
	};
	struct evkeyvalq *out = evhttp_request_get_output_headers(request);
	struct evbuffer *body = evbuffer_new();

	evhttp_add_header(out, "Content-Type", type);
	for (size_t i = 0; i < ARRAY_SIZE(headers); i++)
		evhttp_add_header(out, headers[i][0], headers[i][1]);
	if (body)
		evbuffer_add(body, buf_text(text), text->length);
	evhttp_send_reply(request, status, status == HTTP_OK ? "OK" : "Not Found", body);
	if (body)
		evbuffer_free(body);
}

static void answer(struct evhttp_request *request, void *arg)
{
	struct server *server = arg;
	const char *host = evhttp_find_header(evhttp_request_get_input_headers(request), "Host");
	const char *name = past_token(server, evhttp_request_get_uri(request));
	bool figures = name && strcmp(name, "figures") == 0;
	SCOPED_BUF struct buf text = { 0 };

	if (!is_host_ours(host) || !name || (name[0] && !figures)) {
		buf_addf(&text, "Not found. Open the full URL that dstrain printed.\n");
		reply(request, HTTP_NOTFOUND, "text/plain; charset=utf-8", &text);
		return;
	}
	for (size_t i = 0; i < server->page->count; i++)
		subject_refresh(&server->page->subjects[i]);
	if (figures)
		page_print_figures(server->page, &text);
	else
		page_print(server->page, &text);
	reply(request, HTTP_OK,
	      figures ? "application/json; charset=utf-8" : "text/html; charset=utf-8", &text);
}

static void stop_serving(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	event_base_loopbreak(((struct server *)arg)->base);
}

static uint16_t port_of(struct evhttp_bound_socket *bound)
{
	struct sockaddr_in address = { 0 };
	socklen_t length = sizeof(address);

	getsockname(evhttp_bound_socket_get_fd(bound), (struct sockaddr *)&address, &length);
	return ntohs(address.sin_port);
}

static void print_address(const struct server *server, unsigned port)
{
	char machine[HOST_NAME_MAX + 1] = "";

	gethostname(machine, HOST_NAME_MAX);
	printf("http://127.0.0.1:%u/%s/\n", port, server->token);
	fflush(stdout);
	log_info("open this URL in a browser; from another machine, first run `ssh -L "
		 "%u:127.0.0.1:%u %s`; Ctrl-C stops the server, and training continues",
		 port, port, shell_quote(machine).text);
}

static int serve_until_signal(struct server *server, struct evhttp *http, uint16_t port,
			      struct error *err)
{
	struct evhttp_bound_socket *bound;
	struct event *stop;

	evhttp_set_allowed_methods(http, EVHTTP_REQ_GET | EVHTTP_REQ_HEAD);
	evhttp_set_max_headers_size(http, HEADER_BYTES);
	evhttp_set_max_body_size(http, 0);
	evhttp_set_timeout(http, IDLE_S);
	evhttp_set_gencb(http, answer, server);
	bound = evhttp_bind_socket_with_handle(http, "127.0.0.1", port);
	if (!bound)
		return error_set(err, "cannot listen on port %u of 127.0.0.1: %s", port,
				 strerror(errno));
	stop = event_new(server->base, stop_fd(), EV_READ, stop_serving, server);
	if (!stop || event_add(stop, NULL) < 0)
		return error_set(err, "cannot set up signal handling for the HTTP server");
	print_address(server, port_of(bound));
	event_base_dispatch(server->base);
	event_free(stop);
	return 0;
}

int serve(const struct page *page, uint16_t port, struct error *err)
{
	struct server server = { .page = page };
	unsigned char bytes[RANDOM_BYTES];
	struct evhttp *http;
	int status;

	if (random_bytes(bytes, sizeof(bytes), err) < 0)
		return -1;
	for (size_t i = 0; i < sizeof(bytes); i++)
		snprintf(server.token + 2 * i, 3, "%02x", (unsigned)bytes[i]);
	server.base = event_base_new();
	http = server.base ? evhttp_new(server.base) : NULL;
	status = http ? serve_until_signal(&server, http, port, err)
		      : error_set(err, "cannot start an HTTP server: %s", strerror(errno));
	if (http)
		evhttp_free(http);
	if (server.base)
		event_base_free(server.base);
	return status;
}
