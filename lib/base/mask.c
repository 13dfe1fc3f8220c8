/* Replaces secrets in text. */
#include "lib/base/mask.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"

#define MASK "***"

enum { SHORTEST = 8 };

static struct buf secrets = { .secret = true }; /* each ends with a NUL */

/* Returns the length of the longest secret at the start of `bytes`, or 0. Unless they are the last
 * bytes, the secret may extend beyond them. */
static size_t match(const char *bytes, size_t count, bool last)
{
	size_t longest = 0, length;

	for (size_t at = 0; at < secrets.length; at += length + 1) {
		length = strlen(secrets.data + at);
		if (length > longest && (length <= count || !last) &&
		    memcmp(bytes, secrets.data + at, numbers_min(length, count)) == 0)
			longest = length;
	}
	return longest;
}

/* Programs print a line break in several ways, so each line is a secret of its own. */
void mask_add(const char *secret)
{
	for (size_t length; *secret; secret += length + (secret[length] != '\0')) {
		length = strcspn(secret, "\r\n");
		if (length < SHORTEST || match(secret, length, true) == length)
			continue;
		buf_add(&secrets, secret, length);
		buf_add(&secrets, "", 1);
	}
}

void mask_stream(struct buf *out, struct buf *in, bool ends)
{
	size_t at = 0, moved = 0;

	while (at < in->length) {
		size_t length = match(in->data + at, in->length - at, ends);

		if (length > in->length - at)
			break;
		if (length) {
			buf_add(out, in->data + moved, at - moved);
			buf_addf(out, MASK);
			moved = at + length;
		}
		at += length ? length : 1;
	}
	buf_add(out, buf_text(in) + moved, at - moved);
	buf_consume(in, at);
}

void mask_text(char *text)
{
	SCOPED_BUF struct buf in = { 0 }, out = { 0 };

	if (secrets.length == 0)
		return;
	buf_addf(&in, "%s", text);
	mask_stream(&out, &in, true);
	memcpy(text, buf_text(&out), out.length + 1);
}
