/* A security key without a device, for `ssh-keygen -w` and SecurityKeyProvider: the key handle,
 * which only the real device could read, is the private key itself. Its interface is that of
 * OpenSSH from 8.9 on (PROTOCOL.u2f there). */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

enum { VERSION = 0x000a0000, ED25519 = 1, KEY_BYTES = 32, SIGNATURE_BYTES = 64, DIGEST_BYTES = 32 };

/* Owned by the caller, as all in them. */
struct enrolled {
	uint8_t flags;
	uint8_t *public_key;
	size_t public_key_length;
	uint8_t *key_handle;
	size_t key_handle_length;
	uint8_t *signature;
	size_t signature_length;
	uint8_t *certificate;
	size_t certificate_length;
	uint8_t *data;
	size_t data_length;
};

struct signature {
	uint8_t flags;
	uint32_t counter;
	uint8_t *r;
	size_t r_length;
	uint8_t *s;
	size_t s_length;
};

uint32_t sk_api_version(void);
int sk_enroll(uint32_t algorithm, const uint8_t *challenge, size_t length, const char *application,
	      uint8_t flags, const char *pin, void **options, struct enrolled **out);
int sk_sign(uint32_t algorithm, const uint8_t *data, size_t length, const char *application,
	    const uint8_t *handle, size_t handle_length, uint8_t flags, const char *pin,
	    void **options, struct signature **out);
int sk_load_resident_keys(const char *pin, void **options, void ***keys, size_t *count);

uint32_t sk_api_version(void)
{
	return VERSION;
}

int sk_enroll(uint32_t algorithm, const uint8_t *challenge, size_t length, const char *application,
	      uint8_t flags, const char *pin, void **options, struct enrolled **out)
{
	struct enrolled *all = calloc(1, sizeof(*all));
	EVP_PKEY *key = algorithm == ED25519 ? EVP_PKEY_Q_keygen(NULL, NULL, "ED25519") : NULL;

	(void)challenge, (void)length, (void)application, (void)pin, (void)options;
	if (!all || !key)
		return -1;
	all->flags = flags;
	all->public_key_length = all->key_handle_length = KEY_BYTES;
	all->public_key = malloc(KEY_BYTES);
	all->key_handle = malloc(KEY_BYTES);
	all->signature = calloc(1, 1);
	EVP_PKEY_get_raw_public_key(key, all->public_key, &all->public_key_length);
	EVP_PKEY_get_raw_private_key(key, all->key_handle, &all->key_handle_length);
	EVP_PKEY_free(key);
	*out = all;
	return 0;
}

/* Signs SHA256(application), flags, counter and SHA256(data). */
int sk_sign(uint32_t algorithm, const uint8_t *data, size_t length, const char *application,
	    const uint8_t *handle, size_t handle_length, uint8_t flags, const char *pin,
	    void **options, struct signature **out)
{
	uint8_t text[DIGEST_BYTES + 5 + DIGEST_BYTES] = { 0 };
	struct signature *all = calloc(1, sizeof(*all));
	EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, handle, handle_length);
	EVP_MD_CTX *context = EVP_MD_CTX_new();

	(void)algorithm, (void)pin, (void)options;
	if (!all || !key || !context)
		return -1;
	EVP_Digest(application, strlen(application), text, NULL, EVP_sha256(), NULL);
	text[DIGEST_BYTES] = all->flags = flags;
	text[DIGEST_BYTES + 4] = 1;
	all->counter = 1;
	EVP_Digest(data, length, text + DIGEST_BYTES + 5, NULL, EVP_sha256(), NULL);
	all->r_length = SIGNATURE_BYTES;
	all->r = malloc(SIGNATURE_BYTES);
	EVP_DigestSignInit(context, NULL, NULL, NULL, key);
	EVP_DigestSign(context, all->r, &all->r_length, text, sizeof(text));
	EVP_MD_CTX_free(context);
	EVP_PKEY_free(key);
	*out = all;
	return 0;
}

int sk_load_resident_keys(const char *pin, void **options, void ***keys, size_t *count)
{
	(void)pin, (void)options, (void)keys, (void)count;
	return -2;
}
