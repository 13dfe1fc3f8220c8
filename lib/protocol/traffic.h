/* Bytes sent between ranks, and their compression ratio. */
#ifndef DSTRAIN_LIB_PROTOCOL_TRAFFIC_H
#define DSTRAIN_LIB_PROTOCOL_TRAFFIC_H

#include <stddef.h>
#include <stdint.h>

struct json;

/* All fields are in bytes, except `coordinates`. */
struct traffic {
	uint64_t payload, header, control; /* sent; see net_bytes */
	uint64_t payload_fp32;		   /* size of the payload without compression */
	uint64_t coded,
		coordinates; /* bytes of compressed messages, and their number of elements */
};

void traffic_add(struct traffic *sum, const struct traffic *traffic);
struct traffic traffic_between(const struct traffic *before, const struct traffic *after);
uint64_t traffic_sent(const struct traffic *traffic); /* payload, headers and control */
/* Compression ratio of the payload: 1 without compression, NAN if nothing was sent. */
double traffic_ratio(const struct traffic *traffic);
double traffic_bits(const struct traffic *traffic); /* per element; 0: no compression */
/* "x7.9 fewer bytes"; "" without compression. Returns text. */
char *traffic_show_ratio(char *text, size_t size, const struct traffic *traffic);
void traffic_add_json(struct json *to, const struct traffic *traffic);

#endif
