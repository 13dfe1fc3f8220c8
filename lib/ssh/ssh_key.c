/* Key files of the user: their kind, and the public half, which names a key to an agent. */
#include "lib/ssh/ssh_key.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/bytes.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/file.h"

enum { KEY_BYTES = 1 << 20 };

static const char rsa_start[] = "AAAAB3NzaC1yc2"; /* "ssh-rsa", with its length, in base64 */

/* Decodes base64 up to the first "=" or "-", without line ends. */
static void decode(struct buf *out, const char *text)
{
	static const char digits[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	uint32_t bits = 0;
	int count = 0;

	for (; *text && *text != '=' && *text != '-'; text++) {
		const char *digit = strchr(digits, *text);
		char byte;

		if (!digit)
			continue;
		bits = bits << 6 | (uint32_t)(digit - digits);
		count += 6;
		if (count < 8)
			continue;
		count -= 8;
		byte = (char)(bits >> count & 255);
		buf_add(out, &byte, 1);
	}
}

/* Consumes a length-prefixed string; NULL if there is none. */
static const char *next_part(const char **at, const char *end, size_t *length)
{
	const char *part = *at + 4;

	if (end - *at < 4)
		return NULL;
	*length = bytes_integer((const uint8_t *)*at, 4, true);
	if (*length > (size_t)(end - part))
		return NULL;
	*at = part + *length;
	return part;
}

/* OpenSSH's own format (PROTOCOL.key there): cipher, key derivation, its options, the number of
 * keys, and the public half, which is never encrypted. */
static void read_private(struct ssh_key *key, const char *text)
{
	static const char magic[] = "openssh-key-v1";
	SCOPED_BUF struct buf bytes = { .secret = true };
	const char *at, *end, *cipher, *public = NULL;
	size_t length = 0, ignored;

	decode(&bytes, text);
	at = buf_text(&bytes) + sizeof(magic);
	end = buf_text(&bytes) + bytes.length;
	if (bytes.length > sizeof(magic) && memcmp(bytes.data, magic, sizeof(magic)) == 0 &&
	    (cipher = next_part(&at, end, &length))) {
		if (length != 4 || memcmp(cipher, "none", 4) != 0)
			key->state = SSH_KEY_ENCRYPTED;
		if (next_part(&at, end, &ignored) && next_part(&at, end, &ignored) &&
		    end - at > 4) {
			at += 4;
			public = next_part(&at, end, &length);
		}
	}
	if (public)
		key->public = ssh_base64(public, length);
}

/* "ssh-ed25519 AAAA... comment" */
static bool read_public(struct ssh_key *key, const char *text)
{
	const char *blank = strchr(text, ' ');

	if (text[0] == '-' || !blank || strncmp(blank + 1, "AAAA", 4) != 0)
		return false;
	key->public = xstrndup(blank + 1, strcspn(blank + 1, " \r\n"));
	return true;
}

static void read_public_file(struct ssh_key *key)
{
	SCOPED_FREE char *path = xasprintf("%s.pub", key->path);
	SCOPED_BUF struct buf text = { 0 };

	if (file_exists(path) && file_read(&text, path, KEY_BYTES, IGNORE_ERROR) == 0)
		read_public(key, buf_text(&text));
}

void ssh_key_read(struct ssh_key *out, const char *path)
{
	static const char own[] = "-----BEGIN OPENSSH PRIVATE KEY-----\n";
	SCOPED_BUF struct buf text = { .secret = true };
	const char *found;

	*out = (struct ssh_key){ .path = path_expand(path) };
	if (!file_exists(out->path))
		out->state = SSH_KEY_MISSING;
	else if (file_read(&text, out->path, KEY_BYTES, IGNORE_ERROR) < 0)
		out->state = SSH_KEY_UNREADABLE;
	else if (read_public(out, buf_text(&text)))
		out->state = SSH_KEY_PUBLIC;
	else if ((found = strstr(buf_text(&text), own)))
		read_private(out, found + strlen(own));
	else if (strstr(buf_text(&text), "ENCRYPTED"))
		out->state = SSH_KEY_ENCRYPTED;
	if (!out->public)
		read_public_file(out);
	out->rsa = strstr(buf_text(&text), "BEGIN RSA") ||
		   (out->public && strncmp(out->public, rsa_start, strlen(rsa_start)) == 0);
}
