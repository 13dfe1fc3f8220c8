/* Hello: the first message between two ranks. Magic and version are first in every version. */
#include "runtime/transport/hello.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"

static const uint32_t magic = 0x54535344; /* "DSST" */

enum { ENCRYPTS = 1, RELAYED = 2, PUBLIC = 4 }; /* bits */

void hello_put(const struct hello *hello, unsigned char out[HELLO_BYTES])
{
	SCOPED_BUF struct buf buf = { 0 };

	wire_put_u32(&buf, magic);
	wire_put_u32(&buf, hello->version);
	wire_put_u64(&buf, hello->job);
	wire_put_u32(&buf, hello->view);
	wire_put_u32(&buf, (uint32_t)hello->rank);
	wire_put_u32(&buf, (uint32_t)hello->world);
	wire_put_u32(&buf, (hello->encrypt ? ENCRYPTS : 0U) | (hello->relayed ? RELAYED : 0U) |
				   (hello->public ? PUBLIC : 0U));
	wire_put_u32(&buf, (uint32_t)hello->streams);
	wire_put_u32(&buf, (uint32_t)hello->pair_streams);
	wire_put_u32(&buf, (uint32_t)hello->stream);
	wire_put_u64(&buf, hello->secret);
	wire_put_u32(&buf, hello->attempt);
	wire_put_u64(&buf, hello->received);
	wire_put_u16(&buf, hello->padding);
	assert(buf.length == HELLO_BYTES);
	memcpy(out, buf.data, HELLO_BYTES);
}

int hello_get(struct hello *hello, const unsigned char bytes[HELLO_BYTES], struct error *err)
{
	struct wire wire = wire_reader(bytes, HELLO_BYTES);
	uint32_t bits;

	if (wire_get_u32(&wire) != magic)
		return error_set(err, "the peer is not using the dstrain protocol");
	hello->version = wire_get_u32(&wire);
	hello->job = wire_get_u64(&wire);
	hello->view = wire_get_u32(&wire);
	hello->rank = (int)(wire_get_u32(&wire) & INT32_MAX);
	hello->world = (int)(wire_get_u32(&wire) & INT32_MAX);
	bits = wire_get_u32(&wire);
	hello->encrypt = bits & ENCRYPTS;
	hello->relayed = bits & RELAYED;
	hello->public = bits & PUBLIC;
	hello->streams = (int)(wire_get_u32(&wire) & INT32_MAX);
	hello->pair_streams = (int)(wire_get_u32(&wire) & INT32_MAX);
	hello->stream = (int)(wire_get_u32(&wire) & INT32_MAX);
	hello->secret = wire_get_u64(&wire);
	hello->attempt = wire_get_u32(&wire);
	hello->received = wire_get_u64(&wire);
	hello->padding = wire_get_u16(&wire);
	return 0;
}

static int same(const char *what, uint64_t mine, uint64_t theirs, struct error *err)
{
	if (mine == theirs)
		return 0;
	return error_set(err, "%s mismatch: the peer has %" PRIu64 ", this rank has %" PRIu64, what,
			 theirs, mine);
}

int hello_match(const struct hello *mine, const struct hello *theirs, struct error *err)
{
	if (same("protocol version", mine->version, theirs->version, err) < 0 ||
	    same("job", mine->job, theirs->job, err) < 0 ||
	    same("view", mine->view, theirs->view, err) < 0 ||
	    same("world size", (uint64_t)mine->world, (uint64_t)theirs->world, err) < 0 ||
	    same("encrypt", mine->encrypt, theirs->encrypt, err) < 0 ||
	    same("streams", (uint64_t)mine->streams, (uint64_t)theirs->streams, err) < 0)
		return -1;
	return 0;
}
