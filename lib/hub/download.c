/*
 * Downloads with curl(1). Its options travel through a pipe, because other users can read argument
 * lists. Redirects are followed here, because older versions of curl pass the Authorization header
 * on to other ports and schemes.
 */
#include "lib/hub/download.h"

#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

enum { REDIRECTS = 20, RETRIES = 5, REPLY_BYTES = 1 << 20, URL_BYTES = 16384 };
enum { CURL_HTTP_ERROR = 22, CURL_CANNOT_RESUME = 33, CURL_REDIRECTED = 47 }; /* exit statuses */

#define PARTIAL	      ".partial"
#define QUIET_S	      0.2  /* shorter downloads show no progress */
#define EXIT_S	      60.0 /* for curl to exit after it has closed its output */
#define MAX_BACKOFF_S 8.0
#define STOP_POLL_S   0.1

/* One attempt to describe or download a file. */
struct transfer {
	const struct download_site *site;
	struct remote_file *info;
	char *url;	  /* of the next request */
	const char *path; /* NULL: request only the headers */
	const char *name; /* for the progress bar */
	struct buf reply; /* curl's last output: the headers and any error message */
	int code;	  /* curl's last exit status */
};

/* Returns the length of "SCHEME://HOST:PORT". */
static size_t origin_length(const char *url)
{
	const char *host = strstr(url, "://");

	return host ? (size_t)(host + 3 - url) + strcspn(host + 3, "/") : 0;
}

static bool is_own(const struct download_site *site, const char *url)
{
	size_t length = origin_length(site->endpoint);

	return origin_length(url) == length && strncmp(url, site->endpoint, length) == 0;
}

static void add_option(struct buf *options, const char *name, const char *prefix, const char *value)
{
	buf_addf(options, "%s = \"%s", name, prefix);
	for (; *value; value++) {
		if (strchr("\"\\\n", *value))
			buf_add(options, "\\", 1);
		buf_add(options, *value == '\n' ? "n" : value, 1);
	}
	buf_addf(options, "\"\n");
}

/* With max-redirs = 0, curl resolves the URL of a redirect and discards its body, but does not
 * follow it. The results look like headers, with names that HTTP does not allow. */
static void write_options(struct buf *options, const struct transfer *transfer)
{
	const struct download_site *site = transfer->site;
	bool secure = strncmp(site->endpoint, "https:", strlen("https:")) == 0;

	buf_addf(options, "silent\nshow-error\ngloboff\nconnect-timeout = 30\nspeed-time = 120\n"
			  "suppress-connect-headers\nlocation\nmax-redirs = 0\n");
	add_option(options, "write-out", "", "\n@status: %{http_code}\n@url: %{redirect_url}\n");
	add_option(options, "proto", "=https", secure ? "" : ",http");
	add_option(options, "url", "", transfer->url);
	if (site->token && is_own(site, transfer->url))
		add_option(options, "header", "Authorization: Bearer ", site->token);
	if (transfer->path)
		add_option(options, "output", "", transfer->path);
	buf_addf(options, transfer->path ? "fail\ncontinue-at = -\ndump-header = -\n" : "head\n");
}

static uint64_t size_or_zero(const char *path)
{
	uint64_t bytes;

	return file_size(&bytes, path, IGNORE_ERROR) < 0 ? 0 : bytes;
}

static void show_progress(const struct transfer *transfer)
{
	double done = (double)size_or_zero(transfer->path), bytes = (double)transfer->info->bytes;
	SCOPED_FREE char *text =
		xasprintf("%s: %s of %s downloaded", transfer->name, units_show_bytes(done).text,
			  units_show_bytes(bytes).text);

	log_status(done / bytes, text);
}

static int read_reply(struct child *curl, const struct transfer *transfer, struct error *err)
{
	uint64_t bytes = transfer->info->bytes;
	double due = clock_now() + QUIET_S;

	while (child_pump(curl, INFINITY))
		if (transfer->path && bytes && bytes != UINT64_MAX && clock_now() >= due)
			show_progress(transfer);
	if (transfer->path)
		log_status(1, "");
	if (curl->state == CHILD_OVERFLOWED)
		return error_set(err, "the response headers are too long");
	if (curl->state != CHILD_CLOSED)
		return child_explain(curl, err);
	child_wait(curl, clock_now() + EXIT_S);
	return 0;
}

/* A failure of curl itself is reported in transfer->code. */
static int run_curl(struct transfer *transfer, struct error *err)
{
	char words[][12] = { "--disable", "--stderr", "-", "--config", "-" }; /* ignores .curlrc */
	SCOPED_FREE char *path = path_find_program("curl", getenv("PATH"));
	char *argv[] = { path, words[0], words[1], words[2], words[3], words[4], NULL };
	struct child curl = { .stop = stop_flag(),
			      .limit = REPLY_BYTES,
			      .ends_input = true,
			      .input = { .secret = true } };
	int status;

	if (!path)
		return error_set(err, "cannot find curl; install it, or download the model's "
				      "folder with another program");
	if (process_start(&curl.process, argv, NULL, err) < 0)
		return -1;
	write_options(&curl.input, transfer);
	status = read_reply(&curl, transfer, err);
	buf_release(&transfer->reply);
	buf_add(&transfer->reply, curl.output.data, curl.output.length);
	transfer->code = curl.status.exited ? curl.status.code : -1;
	child_release(&curl);
	return status;
}

static int report_curl(const struct transfer *transfer, struct error *err)
{
	const char *text = buf_text(&transfer->reply), *message = strstr(text, "curl: (");

	if (!message)
		return error_set(err, "curl failed with status %d", transfer->code);
	return error_set(err, "%.*s", (int)strcspn(message, "\r\n"), message);
}

/* Returns the value of a header, which is empty if the header is absent. Caller frees. */
static char *find_header(const char *reply, const char *name)
{
	size_t length = strlen(name);

	for (const char *line = reply; (line = strchr(line, '\n'));) {
		if (strncasecmp(++line, name, length) != 0 || line[length] != ':')
			continue;
		line += length + 1 + strspn(line + length + 1, " \t");
		return xstrndup(line, strcspn(line, "\r\n"));
	}
	return xstrdup("");
}

/* Returns UINT64_MAX if the header is absent or invalid. */
static uint64_t find_number(const char *reply, const char *name)
{
	SCOPED_FREE char *value = find_header(reply, name);
	uint64_t number;

	return units_count(&number, value, IGNORE_ERROR) < 0 ? UINT64_MAX : number;
}

bool download_is_commit(const char *text)
{
	size_t digits = strspn(text, "0123456789abcdef");

	return !text[digits] && (digits == 40 || digits == 64);
}

/* The first response that has a property determines it. */
static void read_properties(struct remote_file *info, const char *reply)
{
	SCOPED_FREE char *commit = find_header(reply, "x-repo-commit");
	SCOPED_FREE char *tag = find_header(reply, "x-linked-etag");
	const char *digest = tag + (tag[0] == '"');
	uint64_t linked = find_number(reply, "x-linked-size");

	if (!info->commit[0] && download_is_commit(commit))
		snprintf(info->commit, sizeof(info->commit), "%s", commit);
	/* The tag of a file outside Git LFS is a Git object name, which is as long as a commit. */
	if (!info->digest[0] && strspn(digest, "0123456789abcdef") == DIGEST_HEX - 1 &&
	    (linked != UINT64_MAX || strlen(info->commit) != DIGEST_HEX - 1))
		memcpy(info->digest, digest, DIGEST_HEX - 1);
	if (info->bytes == UINT64_MAX)
		info->bytes = linked;
	if (info->bytes == UINT64_MAX && info->status == 200)
		info->bytes = find_number(reply, "content-length");
}

static void read_refusal(struct remote_file *info, const char *reply)
{
	SCOPED_FREE char *code = find_header(reply, "x-error-code");
	SCOPED_FREE char *message = find_header(reply, "x-error-message");
	SCOPED_FREE char *limit = find_header(reply, "ratelimit"); /* "resolvers";r=0;t=55 */
	uint64_t after_s = find_number(reply, "retry-after");
	int reset_s;

	for (char *at = message; *at; at++)
		if (*at < ' ' || *at > '~')
			*at = '?';
	snprintf(info->reason, sizeof(info->reason), "HTTP status %d%s%.350s%s", info->status,
		 message[0] ? " (" : "", message, message[0] ? ")" : "");
	info->is_gated = strcmp(code, "GatedRepo") == 0;
	info->retry_after_s = after_s <= INT_MAX ? (int)after_s : -1;
	if (info->status == 429 && sscanf(limit, "%*[^;]; r = 0 ; t = %9d", &reset_s) == 1)
		info->retry_after_s = reset_s + 1; /* the server may have rounded down */
}

char *download_read_reply(struct remote_file *info, const char *reply)
{
	uint64_t status = find_number(reply, "@status");
	SCOPED_FREE char *url = find_header(reply, "@url");

	info->status = status < 1000 ? (int)status : 0;
	read_refusal(info, reply);
	if (info->status < 400)
		read_properties(info, reply);
	if (info->status / 100 != 3 || strncmp(url, "http", strlen("http")) != 0 ||
	    strlen(url) >= URL_BYTES)
		return NULL;
	return xstrdup(url);
}

/* Follows redirects to the end, and fails unless curl has received a response. */
static int request(struct transfer *transfer, struct error *err)
{
	struct remote_file *info = transfer->info;

	for (int i = 0; i <= REDIRECTS; i++) {
		char *next;

		if (run_curl(transfer, err) < 0)
			return -1;
		next = download_read_reply(info, buf_text(&transfer->reply));
		if (!next && (!transfer->code || transfer->code == CURL_HTTP_ERROR))
			return 0;
		if (!next && transfer->code == CURL_REDIRECTED)
			return error_set(err, "the server sent an invalid redirect");
		if (!next)
			return report_curl(transfer, err);
		free(transfer->url);
		transfer->url = next;
		if (!transfer->path && !is_own(transfer->site, next) &&
		    (info->commit[0] || info->bytes != UINT64_MAX)) {
			info->status = 200; /* a storage server's signed URL may allow only GET */
			return 0;
		}
	}
	return error_set(err, "too many redirects");
}

static bool is_transient(const struct transfer *transfer)
{
	static const int statuses[] = { 408, 429, 500, 502, 503, 504 };
	/* Name resolution, connections, timeouts and truncated responses; see curl(1). */
	static const int codes[] = { 5, 6, 7, 16, 18, 28, 35, 52, 55, 56, 92 };

	for (size_t i = 0; i < ARRAY_SIZE(statuses); i++)
		if (transfer->info->status == statuses[i])
			return true;
	for (size_t i = 0; i < ARRAY_SIZE(codes); i++)
		if (transfer->code == codes[i])
			return true;
	return false;
}

static int report_status(const struct transfer *transfer, struct error *err)
{
	bool is_limited = transfer->info->status == 429 && !transfer->site->token;

	return error_set(err, "%s%s", transfer->info->reason,
			 is_limited ? "; set HF_TOKEN for a higher rate limit" : "");
}

static int fetch(struct transfer *transfer, struct error *err)
{
	const struct remote_file *info = transfer->info;
	uint64_t before = size_or_zero(transfer->path);
	int status;

	if (before == info->bytes && file_exists(transfer->path))
		return 0;
	if (before > info->bytes)
		unlink(transfer->path);
	status = request(transfer, err);
	if (transfer->code == CURL_CANNOT_RESUME || info->status == 416) {
		unlink(transfer->path);
		status = request(transfer, err);
	}
	if (status < 0 || info->status == 200 || info->status == 206)
		return status;
	if (info->status < 400) /* curl has stored a body that is not part of the file */
		unlink(transfer->path);
	return report_status(transfer, err);
}

static int verify(const char *path, const struct remote_file *info, struct error *err)
{
	char digest[DIGEST_HEX] = "";

	if (info->digest[0] && digest_file(digest, path, err) < 0)
		return -1;
	if ((info->bytes == UINT64_MAX || size_or_zero(path) == info->bytes) &&
	    strcmp(digest, info->digest) == 0)
		return file_sync(path, err);
	unlink(path);
	return error_set(err, "the data does not have the size or SHA-256 digest that the server "
			      "announced, and has been removed");
}

/* Each attempt locates the file again, because signed URLs expire. */
static int attempt(struct transfer *transfer, const char *path, struct error *err)
{
	*transfer->info = (struct remote_file){ .bytes = UINT64_MAX };
	if (request(transfer, err) < 0)
		return -1;
	if (is_transient(transfer) || (path && transfer->info->status != 200))
		return report_status(transfer, err);
	if (!path)
		return 0;
	transfer->path = path;
	return fetch(transfer, err) < 0 ? -1 : verify(path, transfer->info, err);
}

/* Waits as long as the server asks, or else with exponential backoff. `err` holds the cause. */
static int wait_to_retry(const struct remote_file *info, const char *resource, int retry,
			 struct error *err)
{
	double wait_s = info->retry_after_s >= 0 ? info->retry_after_s
						 : fmin(ldexp(1, retry - 1), MAX_BACKOFF_S);
	double deadline = clock_now() + wait_s;

	log_warn("requesting '%s' again in %.0f s (retry %d of %d): %s", resource, wait_s, retry,
		 RETRIES, err->text);
	while (!stop_signal() && clock_now() < deadline)
		clock_sleep(STOP_POLL_S);
	return stop_signal() ? error_set(err, "interrupted") : 0;
}

/* Describes the file, and downloads it unless `path` is NULL. Progress renews the retries. */
static int retrieve(struct remote_file *info, const struct download_site *site,
		    const char *resource, const char *path, struct error *err)
{
	uint64_t most = path ? size_or_zero(path) : 0;

	for (int retry = 1;; retry++) {
		struct transfer transfer = { .site = site,
					     .info = info,
					     .url = xasprintf("%s/%s", site->endpoint, resource),
					     .name = strrchr(resource, '/') + 1 };
		int status = attempt(&transfer, path, err);

		free(transfer.url);
		buf_release(&transfer.reply);
		if (status == 0)
			return 0;
		if (path && size_or_zero(path) > most) {
			most = size_or_zero(path);
			retry = 1;
		}
		if (retry > RETRIES || !is_transient(&transfer) ||
		    wait_to_retry(info, resource, retry, err) < 0)
			return -1;
	}
}

int download_describe(struct remote_file *out, const struct download_site *site,
		      const char *resource, struct error *err)
{
	if (retrieve(out, site, resource, NULL, err) < 0)
		return error_prefix(err, "cannot download '%s'", resource);
	return 0;
}

uint64_t download_stored(const char *path)
{
	SCOPED_FREE char *partial = xasprintf("%s" PARTIAL, path);

	return size_or_zero(file_exists(path) ? path : partial);
}

int download_file(const struct download_site *site, const char *resource, const char *path,
		  struct error *err)
{
	struct remote_file info;
	struct error why;
	SCOPED_FREE char *partial = NULL;
	int status;

	if (file_exists(path))
		return 0;
	partial = xasprintf("%s" PARTIAL, path);
	status = retrieve(&info, site, resource, partial, &why);
	if (status == 0)
		status = file_rename(partial, path, &why);
	if (status < 0)
		error_set(err, "cannot download '%s': %s%s", resource, why.text,
			  size_or_zero(partial) ? "; repeat the command to continue" : "");
	return status;
}
