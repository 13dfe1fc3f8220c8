/* Hashes and random bytes (OpenSSL). */
#include "lib/system/digest.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

enum { SHA256_BYTES = (DIGEST_HEX - 1) / 2, CHUNK = 1 << 16 };

struct digest *digest_begin(void)
{
	EVP_MD_CTX *sum = EVP_MD_CTX_new();
	int ready = sum && EVP_DigestInit_ex(sum, EVP_sha256(), NULL);

	assert(ready);
	(void)ready;
	return (struct digest *)sum;
}

void digest_add(struct digest *digest, const void *bytes, size_t length)
{
	EVP_DigestUpdate((EVP_MD_CTX *)digest, bytes, length);
}

static void write_hex(char *hex, const unsigned char *bytes, size_t count)
{
	hex[0] = '\0';
	for (size_t i = 0; i < count; i++)
		snprintf(hex + 2 * i, 3, "%02x", (unsigned)bytes[i]);
}

void digest_end(struct digest *digest, char hex[DIGEST_HEX])
{
	unsigned char hash[SHA256_BYTES];

	EVP_DigestFinal_ex((EVP_MD_CTX *)digest, hash, NULL);
	EVP_MD_CTX_free((EVP_MD_CTX *)digest);
	write_hex(hex, hash, SHA256_BYTES);
}

void digest_bytes(char hex[DIGEST_HEX], const void *bytes, size_t length)
{
	struct digest *digest = digest_begin();

	digest_add(digest, bytes, length);
	digest_end(digest, hex);
}

void digest_base64(char text[DIGEST_BASE64], const void *bytes, size_t length)
{
	unsigned char hash[SHA256_BYTES];

	EVP_Digest(bytes, length, hash, NULL, EVP_sha256(), NULL);
	EVP_EncodeBlock((unsigned char *)text, hash, SHA256_BYTES);
}

void digest_sha1(char hex[DIGEST_HEX], const void *bytes, size_t length)
{
	unsigned char sum[EVP_MAX_MD_SIZE];
	unsigned count = 0;

	if (EVP_Digest(bytes, length, sum, &count, EVP_sha1(), NULL) != 1)
		count = 0;
	write_hex(hex, sum, count);
}

int digest_hmac(unsigned char out[DIGEST_HMAC], const void *key, size_t key_length,
		const char *text)
{
	size_t count = 0;

	if (!EVP_Q_mac(NULL, "HMAC", NULL, "SHA1", NULL, key, key_length,
		       (const unsigned char *)text, strlen(text), out, DIGEST_HMAC, &count))
		return -1;
	return count == DIGEST_HMAC ? 0 : -1;
}

int digest_prefix(char hex[DIGEST_HEX], const char *path, uint64_t length, struct error *err)
{
	FILE *file = fopen(path, "rbe");
	struct digest *digest;
	SCOPED_FREE char *chunk = NULL;
	size_t got;
	int status = 0;

	if (!file)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	digest = digest_begin();
	chunk = xmalloc(CHUNK);
	for (; (got = fread(chunk, 1, length < CHUNK ? length : CHUNK, file)) > 0; length -= got)
		digest_add(digest, chunk, got);
	if (ferror(file)) {
		status = error_set(err, "cannot read '%s': %s", path, strerror(errno));
		EVP_MD_CTX_free((EVP_MD_CTX *)digest);
	} else {
		digest_end(digest, hex);
	}
	fclose(file);
	return status;
}

int digest_file(char hex[DIGEST_HEX], const char *path, struct error *err)
{
	return digest_prefix(hex, path, UINT64_MAX, err);
}

int random_bytes(void *out, size_t length, struct error *err)
{
	assert(length <= INT_MAX);
	if (RAND_bytes(out, (int)length) != 1)
		return error_set(err, "cannot get random bytes from the system");
	return 0;
}
