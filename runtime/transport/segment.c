/* Shared memory of the ranks of a host: one region per rank, and one pipe per ordered pair. */
#define _GNU_SOURCE /* memfd_create, F_ADD_SEALS */
#include "runtime/transport/segment.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "lib/system/file.h"
#include "runtime/transport/pipe.h"
#include "runtime/transport/transport.h"

enum { PAGE = 4096, SEALS = F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL };

static size_t sleepers_at(int count)
{
	return (size_t)count * NET_REGION_BYTES;
}

static size_t pipes_at(int count)
{
	return sleepers_at(count) +
	       slice_round_up((size_t)count * sizeof(struct pipe_sleeper), PAGE);
}

static size_t size_for(int count)
{
	size_t pipes = (size_t)count * (size_t)count;

	return slice_round_up(pipes_at(count) + pipes * sizeof(struct pipe_memory), PAGE);
}

/* Beyond the limit of file sizes, a signal would end the process. */
static int check_limit(size_t size, struct error *err)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur < size)
		return error_set(err,
				 "cannot create %zu bytes of shared memory: the file size limit "
				 "(ulimit -f) is too low",
				 size);
	return 0;
}

int segment_make(int *fd, int count, struct error *err)
{
	size_t size = size_for(count);
	int made;

	if (check_limit(size, err) < 0)
		return -1;
	made = memfd_create("dstrain", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (made >= 0 && ftruncate(made, (off_t)size) == 0 &&
	    fcntl(made, F_ADD_SEALS, SEALS) == 0) {
		*fd = made;
		return 0;
	}
	error_set(err, "cannot create shared memory: %s", strerror(errno));
	file_close(&made);
	return -1;
}

int segment_map(struct segment *out, int fd, int count, struct error *err)
{
	int seals = fcntl(fd, F_GET_SEALS); /* vm.memfd_noexec makes the kernel add F_SEAL_EXEC */
	size_t size = size_for(count);
	struct stat about;
	void *bytes;

	if (fstat(fd, &about) < 0 || (size_t)about.st_size != size || seals < 0 ||
	    (seals & SEALS) != SEALS)
		return error_set(err,
				 "received an invalid shared memory descriptor (internal error)");
	bytes = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED)
		return error_set(err, "cannot map memory: %s", strerror(errno));
	madvise(bytes, size, MADV_DONTDUMP); /* keeps gradients out of core dumps */
	*out = (struct segment){ .bytes = bytes, .size = size, .count = count };
	return 0;
}

void segment_release(struct segment *segment)
{
	if (segment->bytes)
		munmap(segment->bytes, segment->size);
	*segment = (struct segment){ 0 };
}

struct pipe_memory *segment_pipe(const struct segment *segment, int from, int to)
{
	unsigned char *pipes = segment->bytes + pipes_at(segment->count);

	return (struct pipe_memory *)(void *)pipes + from * segment->count + to;
}

struct pipe_sleeper *segment_sleeper(const struct segment *segment, int number)
{
	unsigned char *sleepers = segment->bytes + sleepers_at(segment->count);

	return (struct pipe_sleeper *)(void *)sleepers + number;
}
