/* Little-endian integers, floats and counted bytes, written to a buf and read back with checks. */
#include "lib/base/wire.h"

#include <assert.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/bytes.h"
#include "lib/base/memory.h"

static void wire_put(struct buf *buf, uint64_t value, size_t width)
{
	unsigned char bytes[8];

	for (size_t i = 0; i < width; i++)
		bytes[i] = (unsigned char)(value >> (8 * i));
	buf_add(buf, bytes, width);
}

void wire_put_u8(struct buf *buf, uint8_t value)
{
	wire_put(buf, value, 1);
}

void wire_put_u16(struct buf *buf, uint16_t value)
{
	wire_put(buf, value, 2);
}

void wire_put_u32(struct buf *buf, uint32_t value)
{
	wire_put(buf, value, 4);
}

void wire_put_u64(struct buf *buf, uint64_t value)
{
	wire_put(buf, value, 8);
}

void wire_put_f64(struct buf *buf, double value)
{
	uint64_t bits;

	memcpy(&bits, &value, sizeof(bits));
	wire_put(buf, bits, 8);
}

void wire_put_bytes(struct buf *buf, const void *bytes, size_t length)
{
	assert(length <= UINT32_MAX);
	wire_put(buf, length, 4);
	buf_add(buf, bytes, length);
}

void wire_put_text(struct buf *buf, const char *text)
{
	wire_put_bytes(buf, text, strlen(text));
}

struct wire wire_reader(const void *bytes, size_t length)
{
	return (struct wire){ .next = bytes, .left = length };
}

static const unsigned char *wire_take(struct wire *wire, size_t length)
{
	const unsigned char *at = wire->next;

	if (wire->failed || wire->left < length) {
		wire->failed = true;
		return NULL;
	}
	wire->next += length;
	wire->left -= length;
	return at;
}

static uint64_t wire_get(struct wire *wire, size_t width)
{
	const unsigned char *bytes = wire_take(wire, width);

	return bytes ? bytes_integer(bytes, width, false) : 0;
}

uint8_t wire_get_u8(struct wire *wire)
{
	return (uint8_t)wire_get(wire, 1);
}

uint16_t wire_get_u16(struct wire *wire)
{
	return (uint16_t)wire_get(wire, 2);
}

uint32_t wire_get_u32(struct wire *wire)
{
	return (uint32_t)wire_get(wire, 4);
}

uint64_t wire_get_u64(struct wire *wire)
{
	return wire_get(wire, 8);
}

double wire_get_f64(struct wire *wire)
{
	uint64_t bits = wire_get(wire, 8);
	double value;

	memcpy(&value, &bits, sizeof(value));
	return value;
}

const void *wire_get_bytes(struct wire *wire, size_t *length)
{
	size_t wanted = wire_get_u32(wire);
	const void *bytes = wire_take(wire, wanted);

	*length = bytes ? wanted : 0;
	return bytes;
}

char *wire_get_text(struct wire *wire)
{
	size_t length;
	const char *bytes = wire_get_bytes(wire, &length);

	return bytes ? xstrndup(bytes, length) : xstrdup("");
}
