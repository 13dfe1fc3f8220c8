/* Parses and formats quantities such as "64MiB" and "2s". Values are in bytes and seconds. */
#ifndef DSTRAIN_LIB_BASE_UNITS_H
#define DSTRAIN_LIB_BASE_UNITS_H

#include <stdint.h>

struct error;

struct units_text {
	char text[64];
};

/* The whole string must match: trailing characters, signs, overflow and NaN are errors. */
int units_count(uint64_t *out, const char *text, struct error *err); /* "512", "1e6" is refused */
int units_real(double *out, const char *text, struct error *err);    /* finite */
int units_bytes(uint64_t *out, const char *text, struct error *err); /* "4096", "64MiB", "10MB" */
int units_seconds(double *out, const char *text,
		  struct error *err); /* "2", "2s", "50ms", "5m", "1h" */

/* Short forms for messages, e.g. "1.5 MiB", "12.0 MB/s", "3m12s". The text is valid until the end
 * of the full expression: `log_info("sent %s", units_show_bytes(sent).text);`. */
struct units_text units_show_bytes(double bytes);
struct units_text units_show_count(double count); /* "235.1 k" */
struct units_text units_show_rate(double bytes_per_s);
struct units_text units_show_bits(double bytes_per_s); /* "200 Mbit/s" */
/* "0.1234", or "1.299e+09" for large values. */
struct units_text units_show_loss(double loss);
struct units_text units_show_seconds(double seconds);
struct units_text units_show_step(double seconds); /* "52.3 ms", "1.25 s" */
/* Any other short form. */
struct units_text units_format(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
