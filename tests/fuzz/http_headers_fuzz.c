/* The headers of a hub's response. A commit becomes a path, and a redirect an option of curl. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include "lib/hub/download.h"

static bool is_hex_or_empty(const char *text, size_t size)
{
	size_t digits = strspn(text, "0123456789abcdef");

	return !text[digits] && (digits == 0 || digits == size - 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	const struct download_site site = { .endpoint = "https://hub.invalid" };
	struct remote_file info = { .bytes = UINT64_MAX };
	char *reply = xstrndup((const char *)bytes, length);
	char *url = xstrdup("https://hub.invalid/a/b");
	struct error err;

	if (download_read_headers(&info, &url, &site, reply, &err) >= 0)
		assert(strncmp(url, "http", strlen("http")) == 0 && !strpbrk(url, "\"\r\n"));
	assert(is_hex_or_empty(info.commit, COMMIT_HEX));
	assert(is_hex_or_empty(info.digest, DIGEST_HEX));
	free(url);
	free(reply);
	return 0;
}
