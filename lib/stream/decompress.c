/* Reads plain, gzip (zlib) and zstd (libzstd) files through one interface, and wraps libzstd's
 * entropy coder. */
#include "lib/stream/decompress.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/wire.h"
#include "lib/stream/gzip.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"

enum { BUFFER = 1 << 17, LARGEST_READ = 1 << 22, HEAD = 18 };
/* The ratio is limited only beyond UNLIMITED_BYTES, so that small, repetitive files are read. */
enum { DEFAULT_RATIO = 500, UNLIMITED_BYTES = 256 << 20 };
/* Base 2 logarithms of zstd's window: the sizes of `zstd --long` and `zstd --long=31`. */
enum { WINDOW_LOG_USUAL = 27, WINDOW_LOG_LARGEST = 31 };

struct decompress {
	char *path;
	int fd;
	uint64_t size, offset; /* of the file */
	uint64_t produced;
	struct gzip *gzip; /* owns `fd` */
	ZSTD_DCtx *zstd;
	char *packed; /* [BUFFER], for zstd */
	ZSTD_inBuffer input;
	bool inside_frame;
	bool scanned; /* the ratio of the whole file needs no check in advance */
	int window_log;
};

/* RFC 1952 and RFC 8878. A zstd file may start with a skippable frame, as those of pzstd do. */
const char *decompress_format(const void *bytes, size_t length)
{
	struct wire wire = wire_reader(bytes, length);
	uint32_t magic = wire_get_u32(&wire);

	if (length >= 2 && memcmp(bytes, "\x1f\x8b", 2) == 0)
		return "gzip";
	if (magic == ZSTD_MAGICNUMBER ||
	    (magic & ZSTD_MAGIC_SKIPPABLE_MASK) == ZSTD_MAGIC_SKIPPABLE_START)
		return "zstd";
	return NULL;
}

int decompress_check_ratio(const char *path, uint64_t packed, uint64_t plain, struct error *err)
{
	const char *given = getenv("DSTRAIN_MAX_EXPANSION");
	uint64_t ratio = DEFAULT_RATIO;

	if (plain <= UNLIMITED_BYTES)
		return 0;
	if (given && given[0] && units_count(&ratio, given, err) < 0)
		return error_prefix(err, "DSTRAIN_MAX_EXPANSION");
	if (ratio == 0 || (double)plain <= (double)ratio * (double)packed)
		return 0;
	return error_file(err, path,
			  "expands more than %llu times when decompressed (%s to %s); if that "
			  "is expected, raise DSTRAIN_MAX_EXPANSION, or set it to 0 for no limit",
			  (unsigned long long)ratio, units_show_bytes((double)packed).text,
			  units_show_bytes((double)plain).text);
}

static int refuse_read(const struct decompress *file, struct error *err)
{
	return error_set(err, "cannot read '%s': %s", file->path, strerror(errno));
}

static int refuse_truncated(const struct decompress *file, struct error *err)
{
	return error_file(err, file->path, "is truncated: unexpected end of compressed data");
}

/* The window is allocated in full, so it may take at most half of the available memory. */
static bool start_zstd(struct decompress *file)
{
	uint64_t available = limit_memory().available_bytes;

	file->window_log = WINDOW_LOG_LARGEST;
	while (file->window_log > WINDOW_LOG_USUAL && available >> file->window_log < 2)
		file->window_log--;
	file->input.src = file->packed = xmalloc(BUFFER);
	file->zstd = ZSTD_createDCtx();
	if (file->zstd)
		ZSTD_DCtx_setParameter(file->zstd, ZSTD_d_windowLogMax, file->window_log);
	return file->zstd;
}

static bool start(struct decompress *file)
{
	char magic[DECOMPRESS_MAGIC_BYTES];
	ssize_t got = pread(file->fd, magic, sizeof(magic), 0);
	const char *format = decompress_format(magic, got > 0 ? (size_t)got : 0);

	errno = ENOMEM;
	if (!format)
		return true;
	if (strcmp(format, "zstd") == 0)
		return start_zstd(file);
	file->gzip = gzip_adopt(file->fd);
	return file->gzip;
}

int decompress_open(struct decompress **out, const char *path, struct error *err)
{
	struct decompress *file;
	uint64_t size;

	if (file_size(&size, path, err) < 0)
		return -1;
	memory_file(path);
	file = xmalloc(sizeof(*file));
	*file = (struct decompress){ .path = xstrdup(path), .size = size };
	file->fd = open(path, O_RDONLY | O_CLOEXEC);
	if (file->fd < 0 || !start(file)) {
		error_set(err, "cannot open '%s': %s", path, strerror(errno));
		decompress_close(file);
		return -1;
	}
	*out = file;
	return 0;
}

/* The three readers return the number of bytes, 0 at the end of the file, or -1. */
static ssize_t read_plain(struct decompress *file, void *out, size_t length, struct error *err)
{
	ssize_t got;

	do
		got = read(file->fd, out, length);
	while (got < 0 && errno == EINTR);
	if (got < 0)
		return refuse_read(file, err);
	file->offset += (uint64_t)got;
	return got;
}

static ssize_t read_gzip(struct decompress *file, void *out, size_t length, struct error *err)
{
	const char *reason;
	int got = gzip_inflate_next(file->gzip, out, length, &file->offset, &reason);

	if (got >= 0)
		return got;
	if (got == GZIP_CORRUPT)
		return error_file(err, file->path, "is corrupt: %s", reason);
	return got == GZIP_TRUNCATED ? refuse_truncated(file, err) : refuse_read(file, err);
}

static int refuse_zstd(const struct decompress *file, size_t result, struct error *err)
{
	if (ZSTD_getErrorCode(result) == ZSTD_error_dictionary_wrong)
		return error_file(err, file->path,
				  "needs a zstd dictionary; decompress it with zstd -d -D");
	if (ZSTD_getErrorCode(result) != ZSTD_error_frameParameter_windowTooLarge &&
	    ZSTD_getErrorCode(result) != ZSTD_error_memory_allocation)
		return error_file(err, file->path, "is corrupt: %s", ZSTD_getErrorName(result));
	return error_file(err, file->path,
			  "needs too much memory for its zstd window (the limit is %s); "
			  "compress it without --long, or decompress it",
			  units_show_bytes((double)(UINT64_C(1) << file->window_log)).text);
}

static ssize_t read_zstd(struct decompress *file, void *out, size_t length, struct error *err)
{
	ZSTD_outBuffer output = { .dst = out, .size = length };

	while (output.pos == 0) {
		ssize_t got = 1;
		size_t result;

		if (file->input.pos == file->input.size) {
			got = read_plain(file, file->packed, BUFFER, err);
			if (got < 0 || (got == 0 && !file->inside_frame))
				return got;
			file->input = (ZSTD_inBuffer){ .src = file->packed, .size = (size_t)got };
		}
		result = ZSTD_decompressStream(file->zstd, &output, &file->input);
		if (ZSTD_isError(result))
			return refuse_zstd(file, result, err);
		file->inside_frame = result != 0;
		if (got == 0 && output.pos == 0 && file->inside_frame)
			return refuse_truncated(file, err);
	}
	return (ssize_t)output.pos;
}

uint64_t decompress_offset(const struct decompress *file)
{
	return file->offset - (file->input.size - file->input.pos);
}

/* The ratio is that of the whole file, so a repetitive start is not refused. */
static int read_limited(struct decompress *file, void *out, size_t length, size_t *got,
			struct error *err)
{
	*got = 0;
	while (*got < length) {
		size_t most = length - *got < LARGEST_READ ? length - *got : LARGEST_READ;
		ssize_t more = (file->gzip   ? read_gzip
				: file->zstd ? read_zstd
					     : read_plain)(file, (char *)out + *got, most, err);

		if (more <= 0)
			return (int)more;
		*got += (size_t)more;
		file->produced += (uint64_t)more;
		if ((file->gzip || file->zstd) &&
		    decompress_check_ratio(file->path, file->size, file->produced, err) < 0)
			return -1;
	}
	return 0;
}

/* Parsing is much slower than decompressing, so a file that starts like a decompression bomb is
 * first read to its end or to the limit without being parsed. */
static int scan_ahead(struct decompress *file, struct error *err)
{
	double ratio = (double)file->produced / (double)(decompress_offset(file) + 1);
	struct decompress *ahead;
	size_t got = BUFFER;
	SCOPED_FREE char *piece = NULL;
	int status = 0;

	if (file->scanned || file->produced < LARGEST_READ || (!file->gzip && !file->zstd) ||
	    decompress_check_ratio(file->path, file->size, (uint64_t)(ratio * (double)file->size),
				   err) == 0)
		return 0;
	file->scanned = true;
	if (decompress_open(&ahead, file->path, err) < 0)
		return -1;
	piece = xmalloc(BUFFER);
	while (status == 0 && got == BUFFER)
		status = read_limited(ahead, piece, BUFFER, &got, err);
	decompress_close(ahead);
	return status;
}

int decompress_read(struct decompress *file, void *out, size_t length, size_t *got,
		    struct error *err)
{
	return read_limited(file, out, length, got, err) < 0 ? -1 : scan_ahead(file, err);
}

bool decompress_seek(struct decompress *file, uint64_t offset)
{
	if (file->gzip || file->zstd || lseek(file->fd, (off_t)offset, SEEK_SET) < 0)
		return false;
	file->offset = offset;
	return true;
}

/* gzip ends with the size of its last member modulo 2^32; zstd may state that of its first frame.
 */
uint64_t decompress_stated_size(const struct decompress *file)
{
	char bytes[HEAD];
	ssize_t got = pread(file->fd, bytes, HEAD, file->gzip ? (off_t)file->size - 4 : 0);
	struct wire wire = wire_reader(bytes, got > 0 ? (size_t)got : 0);
	unsigned long long size =
		file->gzip ? wire_get_u32(&wire) : ZSTD_getFrameContentSize(bytes, wire.left);

	return size < ZSTD_CONTENTSIZE_ERROR ? size : 0;
}

void decompress_close(struct decompress *file)
{
	if (!file)
		return;
	if (file->gzip)
		gzip_free(file->gzip);
	else
		file_close(&file->fd);
	ZSTD_freeDCtx(file->zstd);
	free(file->packed);
	free(file->path);
	free(file);
}

/* Each thread keeps its contexts, which take longer to create than to code a small payload. */
struct zstd_contexts {
	ZSTD_CCtx *encoder;
	ZSTD_DCtx *decoder;
};

static pthread_key_t contexts_key;

static void free_contexts(void *arg)
{
	struct zstd_contexts *own = arg;

	ZSTD_freeCCtx(own->encoder);
	ZSTD_freeDCtx(own->decoder);
	free(own);
}

static void create_key(void)
{
	pthread_key_create(&contexts_key, free_contexts);
}

/* Short matches occur by chance, and cost more than their Huffman codes. */
static const struct zstd_contexts *contexts(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct zstd_contexts *own;

	pthread_once(&once, create_key);
	if ((own = pthread_getspecific(contexts_key)))
		return own;
	own = xmalloc(sizeof(*own));
	*own = (struct zstd_contexts){ ZSTD_createCCtx(), ZSTD_createDCtx() };
	assert(own->encoder && own->decoder);
	ZSTD_CCtx_setParameter(own->encoder, ZSTD_c_compressionLevel, 1);
	ZSTD_CCtx_setParameter(own->encoder, ZSTD_c_minMatch, 7);
	ZSTD_CCtx_setParameter(own->encoder, ZSTD_c_hashLog, 6);
	pthread_setspecific(contexts_key, own);
	return own;
}

size_t entropy_bound(size_t count)
{
	return ZSTD_compressBound(count);
}

size_t entropy_encode(void *out, const void *bytes, size_t count)
{
	size_t length =
		ZSTD_compress2(contexts()->encoder, out, entropy_bound(count), bytes, count);

	assert(!ZSTD_isError(length)); /* only a lack of memory can fail */
	return length;
}

bool entropy_decode(void *bytes, size_t count, const void *frame, size_t length)
{
	return ZSTD_decompressDCtx(contexts()->decoder, bytes, count, frame, length) == count;
}
