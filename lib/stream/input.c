/* Reads a file, a pipe or standard input incrementally. */
#define _GNU_SOURCE /* memfd_create */
#include "lib/stream/input.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/stream/decompress.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { COPIED = 1 << 20 };

#define WAIT_S 0.05 /* after the first byte, so that a fast writer fills a batch */

struct input {
	char *name;
	struct decompress *file; /* a regular file; NULL: `fd` */
	int fd;
	uint64_t size;	/* of the regular file */
	uint64_t piped; /* bytes read from `fd` */
};

int input_open(struct input **out, const char *path, struct error *err)
{
	bool standard = strcmp(path, "-") == 0;
	struct input input = { .fd = STDIN_FILENO };
	struct stat about = { 0 };

	if (standard && isatty(STDIN_FILENO))
		log_info("reading from the terminal; Ctrl-D ends the input");
	if (!standard && (stat(path, &about) < 0 || S_ISREG(about.st_mode))) {
		if (decompress_open(&input.file, path, err) < 0)
			return -1;
		input.size = (uint64_t)about.st_size;
	} else if (!standard) {
		input.fd = open(path, O_RDONLY | O_CLOEXEC);
		if (input.fd < 0)
			return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	}
	input.name = xstrdup(standard ? "standard input" : path);
	*out = xmalloc(sizeof(**out));
	**out = input;
	return 0;
}

const char *input_name(const struct input *input)
{
	return input->name;
}

/* True if there are bytes, or the end, before `until`. */
static bool wait_readable(const struct input *input, double until)
{
	struct pollfd there = { .fd = input->fd, .events = POLLIN };
	double left = until - clock_now();

	return left > 0 && poll(&there, 1, (int)(left * 1000) + 1) > 0;
}

static int read_pipe(struct input *input, struct buf *to, size_t most, struct error *err)
{
	size_t start = to->length;
	const char *packed;
	double until = 0;
	ssize_t got;

	do {
		got = file_read_more(to, input->fd, most - (to->length - start));
		until = until > 0 ? until : clock_now() + WAIT_S;
	} while (got > 0 && to->length - start < most && wait_readable(input, until));
	if (got < 0)
		return error_set(err, "cannot read %s: %s", input->name, strerror(errno));
	packed = input->piped ? NULL : decompress_format(to->data + start, to->length - start);
	if (packed)
		return error_set(err,
				 "%s is compressed; pass the file name instead, or decompress it "
				 "with %s",
				 input->name, strcmp(packed, "gzip") == 0 ? "gunzip" : "zstd -d");
	input->piped += to->length - start;
	return got > 0;
}

int input_read(struct input *input, struct buf *to, size_t most, struct error *err)
{
	size_t got;

	if (!input->file)
		return read_pipe(input, to, most, err);
	if (decompress_read(input->file, buf_reserve(to, most), most, &got, err) < 0)
		return -1;
	to->length += got;
	to->data[to->length] = '\0';
	return got == most;
}

void input_progress(const struct input *input, double *done, double *total)
{
	*done = (double)(input->file ? decompress_offset(input->file) : input->piped);
	*total = (double)input->size;
}

bool input_seek(struct input *input, size_t offset)
{
	return input->file && decompress_seek(input->file, offset);
}

void input_close(struct input *input)
{
	if (!input)
		return;
	decompress_close(input->file);
	if (!input->file && input->fd != STDIN_FILENO)
		file_close(&input->fd);
	free(input->name);
	free(input);
}

static int copy_to_memory(const char *path, int fd, struct error *err)
{
	SCOPED_BUF struct buf bytes = { 0 };
	struct input *input;
	int got;

	if (input_open(&input, path, err) < 0)
		return -1;
	do {
		bytes.length = 0;
		got = input_read(input, &bytes, COPIED, err);
		if (got >= 0 && file_write_all(fd, bytes.data, bytes.length) < 0)
			got = error_set(err, "cannot copy %s to memory: %s", input->name,
					strerror(errno));
	} while (got > 0);
	input_close(input);
	return got;
}

char *input_path(const char *path, int *fd, struct error *err)
{
	const char *real = strcmp(path, "-") == 0 ? "/dev/stdin" : path;
	struct stat about;

	*fd = -1;
	if (stat(real, &about) < 0 || S_ISREG(about.st_mode) || S_ISDIR(about.st_mode))
		return xstrdup(real);
	*fd = memfd_create("dstrain-input", MFD_CLOEXEC);
	if (*fd < 0) {
		error_set(err, "cannot create shared memory: %s", strerror(errno));
		return NULL;
	}
	if (copy_to_memory(path, *fd, err) == 0)
		return xasprintf("/proc/self/fd/%d", *fd);
	file_close(fd);
	return NULL;
}
