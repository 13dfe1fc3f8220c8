/*
 * Downloads with curl(1). Its options travel through a pipe, because other users can read argument
 * lists. Redirects are followed here, because older versions of curl pass the Authorization header
 * on to other ports and schemes.
 */
#include "lib/hub/download.h"

#include <errno.h>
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

enum { REDIRECTS = 8, REPLY_BYTES = 1 << 20, URL_BYTES = 16384 };
enum { CURL_CANNOT_RESUME = 33 }; /* exit status */

#define PARTIAL ".partial"
#define QUIET_S 0.2  /* shorter downloads show no progress */
#define EXIT_S	60.0 /* for curl to exit after it has closed its output */

/* One run of curl. */
struct transfer {
	const char *url;
	const char *path; /* NULL: request only the headers */
	const char *name; /* for the progress bar */
	uint64_t bytes;	  /* expected size */
	struct buf reply; /* out: the headers and any error message */
	int code;	  /* out: exit status */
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

static void write_options(struct buf *options, const struct download_site *site,
			  const struct transfer *transfer)
{
	bool secure = strncmp(site->endpoint, "https:", strlen("https:")) == 0;

	buf_addf(options, "silent\nshow-error\ngloboff\nconnect-timeout = 30\nspeed-time = 120\n");
	add_option(options, "proto", "=https", secure ? "" : ",http");
	add_option(options, "url", "", transfer->url);
	if (site->token && is_own(site, transfer->url))
		add_option(options, "header", "Authorization: Bearer ", site->token);
	if (transfer->path) {
		add_option(options, "output", "", transfer->path);
		buf_addf(options,
			 "fail\ncontinue-at = -\nwrite-out = \"HTTP status %%{http_code}\"\n");
	} else {
		buf_addf(options, "head\nsuppress-connect-headers\n");
	}
}

static uint64_t size_or_zero(const char *path)
{
	uint64_t bytes;

	return file_size(&bytes, path, IGNORE_ERROR) < 0 ? 0 : bytes;
}

static void show_progress(const struct transfer *transfer)
{
	double done = (double)size_or_zero(transfer->path), bytes = (double)transfer->bytes;
	SCOPED_FREE char *text =
		xasprintf("%s: %s of %s downloaded", transfer->name, units_show_bytes(done).text,
			  units_show_bytes(bytes).text);

	log_status(done / bytes, text);
}

static int read_reply(struct child *curl, const struct transfer *transfer, struct error *err)
{
	double due = clock_now() + QUIET_S;

	while (child_pump(curl, INFINITY))
		if (transfer->path && transfer->bytes && clock_now() >= due)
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
static int run_curl(const struct download_site *site, struct transfer *transfer, struct error *err)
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
	write_options(&curl.input, site, transfer);
	status = read_reply(&curl, transfer, err);
	buf_add(&transfer->reply, curl.output.data, curl.output.length);
	transfer->code = curl.status.exited ? curl.status.code : -1;
	child_release(&curl);
	return status;
}

static int report_curl(const struct transfer *transfer, struct error *err)
{
	const char *text = buf_text(&transfer->reply), *message = strstr(text, "curl: ");

	if (!message)
		return error_set(err, "curl failed with status %d", transfer->code);
	return error_set(err, "%.*s", (int)strcspn(message, "\r\n"), message);
}

/* Returns the value of a header without any quotes, or NULL. Caller frees. */
static char *find_header(const char *reply, const char *name)
{
	size_t length = strlen(name);

	for (const char *line = reply; (line = strchr(line, '\n'));) {
		if (strncasecmp(++line, name, length) != 0 || line[length] != ':')
			continue;
		line += length + 1 + strspn(line + length + 1, " \t\"");
		return xstrndup(line, strcspn(line, "\"\r\n"));
	}
	return NULL;
}

/* Copies a header of size - 1 hex digits, unless an earlier response had one. */
static void take_hex(char *to, size_t size, const char *reply, const char *name)
{
	SCOPED_FREE char *value = find_header(reply, name);

	if (!to[0] && value && strlen(value) == size - 1 &&
	    strspn(value, "0123456789abcdef") == size - 1)
		memcpy(to, value, size);
}

static void take_size(uint64_t *to, const char *reply, const char *name)
{
	SCOPED_FREE char *value = find_header(reply, name);

	if (*to == UINT64_MAX && value)
		units_count(to, value, IGNORE_ERROR);
}

static int follow(char **url, const char *reply, struct error *err)
{
	char *location = find_header(reply, "location"), *next = NULL;

	if (location && location[0] == '/' && location[1] != '/')
		next = xasprintf("%.*s%s", (int)origin_length(*url), *url, location);
	else if (location && strncmp(location, "http", strlen("http")) == 0)
		next = xstrdup(location);
	free(location);
	free(*url);
	*url = next;
	return next && strlen(next) < URL_BYTES
		       ? 0
		       : error_set(err, "the server sent an invalid redirect");
}

int download_read_headers(struct remote_file *info, char **url, const struct download_site *site,
			  const char *reply, struct error *err)
{
	if (sscanf(reply, "HTTP/%*s %3d", &info->status) != 1)
		return error_set(err, "the response has no HTTP status");
	take_hex(info->commit, COMMIT_HEX, reply, "x-repo-commit");
	take_hex(info->digest, DIGEST_HEX, reply, "x-linked-etag");
	take_size(&info->bytes, reply, "x-linked-size");
	if (info->status == 200)
		take_size(&info->bytes, reply, "content-length");
	if (info->status / 100 != 3)
		return 0;
	if (follow(url, reply, err) < 0)
		return -1;
	if (info->bytes == UINT64_MAX || is_own(site, *url))
		return 1;
	info->status = 200; /* the signed URL of a storage server may allow only GET */
	return 0;
}

static int request_headers(struct remote_file *info, char **url, const struct download_site *site,
			   struct error *err)
{
	struct transfer transfer = { .url = *url };
	int status = run_curl(site, &transfer, err);

	if (status == 0 && transfer.code != 0)
		status = report_curl(&transfer, err);
	if (status == 0)
		status = download_read_headers(info, url, site, buf_text(&transfer.reply), err);
	buf_release(&transfer.reply);
	return status;
}

/* Sets *url to the end of the redirects. The caller frees it, even after a failure. */
static int locate(struct remote_file *info, char **url, const struct download_site *site,
		  const char *resource, struct error *err)
{
	int status = 1;

	*info = (struct remote_file){ .bytes = UINT64_MAX };
	*url = xasprintf("%s/%s", site->endpoint, resource);
	for (int i = 0; i < REDIRECTS && status == 1; i++)
		status = request_headers(info, url, site, err);
	if (status == 1)
		return error_set(err, "too many redirects");
	if (status == 0 && info->status == 200 && info->bytes == UINT64_MAX)
		return error_set(err, "the server did not report the size of the file");
	return status;
}

int download_describe(struct remote_file *out, const struct download_site *site,
		      const char *resource, struct error *err)
{
	SCOPED_FREE char *url = NULL;

	if (locate(out, &url, site, resource, err) < 0)
		return error_prefix(err, "cannot download '%s'", resource);
	return 0;
}

uint64_t download_stored(const char *path)
{
	SCOPED_FREE char *partial = xasprintf("%s" PARTIAL, path);
	uint64_t bytes = size_or_zero(file_exists(path) ? path : partial);

	return bytes;
}

/* Returns 1 if the transfer failed after making progress, otherwise 0 or -1. */
static int fetch(const struct download_site *site, struct transfer *transfer, struct error *err)
{
	uint64_t before = size_or_zero(transfer->path);

	if (before == transfer->bytes && file_exists(transfer->path))
		return 0;
	if (before > transfer->bytes)
		unlink(transfer->path);
	if (run_curl(site, transfer, err) < 0)
		return -1;
	if (transfer->code == CURL_CANNOT_RESUME) {
		unlink(transfer->path);
		buf_release(&transfer->reply);
		if (run_curl(site, transfer, err) < 0)
			return -1;
	}
	if (transfer->code == 0 && strstr(buf_text(&transfer->reply), "HTTP status 20"))
		return 0;
	if (transfer->code == 0) { /* the body of a redirect is not part of the file */
		unlink(transfer->path);
		return error_set(err, "unexpected %s", buf_text(&transfer->reply));
	}
	report_curl(transfer, err);
	return size_or_zero(transfer->path) > before ? 1 : -1;
}

static int verify(const char *path, const struct remote_file *info, struct error *err)
{
	char digest[DIGEST_HEX] = "";

	if (info->digest[0] && digest_file(digest, path, err) < 0)
		return -1;
	if (size_or_zero(path) == info->bytes && strcmp(digest, info->digest) == 0)
		return file_sync(path, err);
	unlink(path);
	return error_set(err, "the data does not have the size or SHA-256 digest that the server "
			      "announced, and has been removed");
}

/* Each attempt locates the file again, because signed URLs expire. */
static int attempt(const struct download_site *site, const char *resource, const char *partial,
		   struct error *err)
{
	struct transfer transfer = { .path = partial, .name = strrchr(resource, '/') + 1 };
	struct remote_file info;
	SCOPED_FREE char *url = NULL;
	int status;

	if (locate(&info, &url, site, resource, err) < 0)
		return -1;
	if (info.status != 200)
		return error_set(err, "HTTP status %d", info.status);
	transfer.url = url;
	transfer.bytes = info.bytes;
	status = fetch(site, &transfer, err);
	buf_release(&transfer.reply);
	return status == 0 ? verify(partial, &info, err) : status;
}

int download_file(const struct download_site *site, const char *resource, const char *path,
		  struct error *err)
{
	struct error why;
	SCOPED_FREE char *partial = NULL;
	int status;

	if (file_exists(path))
		return 0;
	partial = xasprintf("%s" PARTIAL, path);
	while ((status = attempt(site, resource, partial, &why)) == 1)
		log_info("continuing the download of '%s' after an error: %s", resource, why.text);
	if (status == 0 && rename(partial, path) < 0)
		status = error_set(&why, "cannot rename '%s': %s", partial, strerror(errno));
	if (status < 0)
		error_set(err, "cannot download '%s': %s%s", resource, why.text,
			  size_or_zero(partial) ? "; repeat the command to continue" : "");
	return status;
}
