/*
 * Measures the hardware limits of an allreduce, and prints "NAME VALUE UNIT" lines.
 *
 *	floors           memory bandwidth, outside and within the cache, and round trips
 *	floors THREADS   bytes that so many threads together encrypt and decrypt per second
 */
#include <openssl/evp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"

enum { LARGE = 64 << 20, SMALL = 256 << 10, ROUND_TRIPS = 5000 };

#define MEASURE_S 0.2

static void copy(float *x, const float *y, size_t bytes)
{
	memcpy(x, y, bytes);
	__asm__ volatile("" ::"r"(x) : "memory");
}

__attribute__((optimize("O3"))) static void add(float *x, const float *y, size_t bytes)
{
	for (size_t i = 0; i < bytes / sizeof(float); i++)
		x[i] += y[i];
	__asm__ volatile("" ::"r"(x) : "memory");
}

/* Returns the median rate, in bytes of one vector per second. */
static double rate(void (*run)(float *, const float *, size_t), size_t bytes)
{
	float *x = xaligned(bytes), *y = xaligned(bytes);
	double took[10000], began = clock_now(), median;
	size_t count = 0;

	run(x, y, bytes);
	while (count < 5 || (clock_now() < began + MEASURE_S && count < ARRAY_SIZE(took))) {
		double at = clock_now();

		run(x, y, bytes);
		took[count++] = clock_now() - at;
	}
	median = numbers_median(took, count);
	free(x);
	free(y);
	return (double)bytes / median;
}

/* Encrypts and decrypts in place as a single message, which is faster than TLS records. */
static void seal_and_open(float *x, const float *unused, size_t bytes)
{
	static const unsigned char key[16], iv[12];
	EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
	unsigned char *text = (unsigned char *)x, tag[16];
	int length;

	(void)unused;
	if (!EVP_EncryptInit_ex(cipher, EVP_aes_128_gcm(), NULL, key, iv) ||
	    !EVP_EncryptUpdate(cipher, text, &length, text, (int)bytes) ||
	    !EVP_EncryptFinal_ex(cipher, tag, &length) ||
	    !EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, sizeof(tag), tag) ||
	    !EVP_DecryptInit_ex(cipher, NULL, NULL, NULL, iv) ||
	    !EVP_DecryptUpdate(cipher, text, &length, text, (int)bytes) ||
	    !EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, sizeof(tag), tag) ||
	    !EVP_DecryptFinal_ex(cipher, tag, &length))
		abort();
	EVP_CIPHER_CTX_free(cipher);
}

struct cipher_thread {
	pthread_t thread;
	double bytes_per_s;
};

static void *measure_cipher(void *arg)
{
	struct cipher_thread *self = arg;

	self->bytes_per_s = rate(seal_and_open, SMALL);
	return NULL;
}

static double cipher_rate(size_t count)
{
	struct cipher_thread *threads = xcalloc(count, sizeof(*threads));
	double sum = 0;

	for (size_t i = 0; i < count; i++)
		if (pthread_create(&threads[i].thread, NULL, measure_cipher, &threads[i]) != 0)
			abort();
	for (size_t i = 0; i < count; i++) {
		pthread_join(threads[i].thread, NULL);
		sum += threads[i].bytes_per_s;
	}
	free(threads);
	return sum;
}

/* Descriptors at both ends of a round trip. */
struct ends {
	int near_in, near_out, far_in, far_out;
};

static void *answer(void *arg)
{
	const struct ends *ends = arg;
	uint64_t word;

	for (int i = 0; i < ROUND_TRIPS; i++)
		if (read(ends->far_in, &word, sizeof(word)) != sizeof(word) ||
		    write(ends->far_out, &word, sizeof(word)) != sizeof(word))
			abort();
	return NULL;
}

static double round_trip(struct ends ends)
{
	double took[ROUND_TRIPS];
	pthread_t thread;
	uint64_t word = 1;

	if (pthread_create(&thread, NULL, answer, &ends) != 0)
		abort();
	for (int i = 0; i < ROUND_TRIPS; i++) {
		double began = clock_now();

		if (write(ends.near_out, &word, sizeof(word)) != sizeof(word) ||
		    read(ends.near_in, &word, sizeof(word)) != sizeof(word))
			abort();
		took[i] = clock_now() - began;
	}
	pthread_join(thread, NULL);
	return numbers_median(took, ROUND_TRIPS);
}

static double loopback(void)
{
	struct sockaddr_in at = { .sin_family = AF_INET,
				  .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t length = sizeof(at);
	int listener = socket(AF_INET, SOCK_STREAM, 0), near = socket(AF_INET, SOCK_STREAM, 0);
	int far, one = 1;

	if (bind(listener, (struct sockaddr *)&at, length) < 0 || listen(listener, 1) < 0 ||
	    getsockname(listener, (struct sockaddr *)&at, &length) < 0 ||
	    connect(near, (struct sockaddr *)&at, length) < 0)
		abort();
	far = accept(listener, NULL, NULL);
	setsockopt(near, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	setsockopt(far, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	return round_trip((struct ends){ near, near, far, far });
}

int main(int argc, char **argv)
{
	int there = eventfd(0, 0), back = eventfd(0, 0);

	if (argc > 1) {
		struct error err;
		uint64_t threads;

		if (units_count(&threads, argv[1], &err) < 0) {
			fprintf(stderr, "floors: %s\n", err.text);
			return 2;
		}
		printf("aes-128-gcm %.3f GB/s\n", cipher_rate(threads) * 1e-9);
		return 0;
	}
	printf("memcpy %.2f GB/s\n", rate(copy, LARGE) * 1e-9);
	printf("memcpy-in-cache %.2f GB/s\n", rate(copy, SMALL) * 1e-9);
	printf("add %.2f GB/s\n", rate(add, LARGE) * 1e-9);
	printf("add-in-cache %.2f GB/s\n", rate(add, SMALL) * 1e-9);
	printf("loopback-round-trip %.1f us\n", loopback() * 1e6);
	printf("eventfd-round-trip %.1f us\n",
	       round_trip((struct ends){ back, there, there, back }) * 1e6);
	return 0;
}
