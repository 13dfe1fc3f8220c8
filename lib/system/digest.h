/* Hashes and random bytes (OpenSSL). */
#ifndef DSTRAIN_LIB_SYSTEM_DIGEST_H
#define DSTRAIN_LIB_SYSTEM_DIGEST_H

#include <stddef.h>
#include <stdint.h>

struct digest;
struct error;

enum { DIGEST_HEX = 65 }; /* 64 hex digits and a NUL */

/* SHA-256. */
void digest_bytes(char hex[DIGEST_HEX], const void *bytes, size_t length);
int digest_file(char hex[DIGEST_HEX], const char *path, struct error *err);
/* Hashes the first `length` bytes of a file, or the whole file if it is shorter. */
int digest_prefix(char hex[DIGEST_HEX], const char *path, uint64_t length, struct error *err);
/* Incremental hashing. digest_end frees the state. */
struct digest *digest_begin(void);
void digest_add(struct digest *digest, const void *bytes, size_t length);
void digest_end(struct digest *digest, char hex[DIGEST_HEX]);
/* SHA-256 in base64, for content security policies. */
enum { DIGEST_BASE64 = 45 };
void digest_base64(char text[DIGEST_BASE64], const void *bytes, size_t length);
/* SHA-1, for compatibility with other programs; "" if the system disables it. */
void digest_sha1(char hex[DIGEST_HEX], const void *bytes, size_t length);
/* HMAC-SHA-1, for hashed names in known_hosts; -1 if the system disables it. */
enum { DIGEST_HMAC = 20 };
int digest_hmac(unsigned char out[DIGEST_HMAC], const void *key, size_t key_length,
		const char *text);
int random_bytes(void *out, size_t length, struct error *err); /* cryptographically secure */

#endif
