/* Downloads files from a Hugging Face hub with curl(1). */
#ifndef DSTRAIN_LIB_HUB_DOWNLOAD_H
#define DSTRAIN_LIB_HUB_DOWNLOAD_H

#include <stdint.h>

#include "lib/system/digest.h"

struct error;

enum { COMMIT_HEX = 41 }; /* 40 hex digits and a NUL */

struct download_site {
	const char *endpoint; /* "https://huggingface.co" */
	const char *token; /* sent only to the scheme, host and port of `endpoint`; may be NULL */
};

struct remote_file {
	int status; /* HTTP status after redirects; the other members are valid if it is 200 */
	uint64_t bytes;
	char commit[COMMIT_HEX], digest[DIGEST_HEX]; /* "": unknown */
};

/* Adds the headers of the response for *url to `info`, whose size is UINT64_MAX while it is
 * unknown. A redirect replaces *url, possibly with NULL on error. Returns 1 if the new URL needs
 * another request, otherwise 0 or -1. */
int download_read_headers(struct remote_file *info, char **url, const struct download_site *site,
			  const char *reply, struct error *err);
/* Describes the file at `resource`, a path below the endpoint. An HTTP error is not a failure. */
int download_describe(struct remote_file *out, const struct download_site *site,
		      const char *resource, struct error *err);
/* Returns the number of bytes that earlier calls of download_file have stored for `path`. */
uint64_t download_stored(const char *path);
/* Continues any earlier download, and creates `path` once the size and the digest are correct.
 * Does nothing if `path` exists. */
int download_file(const struct download_site *site, const char *resource, const char *path,
		  struct error *err);

#endif
