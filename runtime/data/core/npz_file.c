/*
 * Reader of NumPy .npz files. minizip lists the archive, but zlib reads the members: minizip 1.1
 * (Debian 12) ignores zip64 sizes and offsets, which NumPy writes from 2 GiB on. The layout of the
 * headers is in sections 4.3.7, 4.3.12 and 4.5.3 of PKWARE's APPNOTE.TXT.
 */
#include "runtime/data/core/npz_file.h"

#include <fcntl.h>
#include <minizip/unzip.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/bytes.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/stream/decompress.h"
#include "lib/system/cache_file.h"
#include "lib/system/file.h"
#include "lib/system/spool.h"
#include "runtime/data/core/mapped.h"

enum { NAME_BYTES = 256, LISTED = 12, BLOCK = 1 << 20, HEAD = 4 << 20 };
enum { LOCAL_HEADER = 30, CENTRAL_HEADER = 46, ZIP64_FIELD = 1 };

/* Customary names, in any case, by split and for samples and labels. */
static const char *const customary[][2][14] = {
	[NPZ_TRAIN] = { { "x_train", "train_x", "train_images", "train_data" },
			{ "y_train", "train_y", "train_labels" } },
	[NPZ_TEST] = { { "x_test", "test_x", "test_images", "test_data" },
		       { "y_test", "test_y", "test_labels" } },
	[NPZ_NEW] = { { "x", "images", "features", "inputs", "data" },
		      { "y", "labels", "label", "targets", "target" } },
	[NPZ_VALIDATION] = { { "x_val", "x_valid", "x_validation", "x_dev", "val_x", "valid_x",
			       "val_images", "valid_images", "val_data", "valid_data", "dev_x",
			       "dev_images", "dev_data" },
			     { "y_val", "y_valid", "y_validation", "y_dev", "val_y", "valid_y",
			       "val_labels", "valid_labels", "dev_y", "dev_labels" } },
};

static bool read_at(int fd, uint64_t at, void *out, size_t length)
{
	return at <= INT64_MAX && pread(fd, out, length, (off_t)at) == (ssize_t)length;
}

/* Returns the little-endian integer of 2 or 4 bytes at an offset. */
static uint32_t field_at(const uint8_t *header, size_t at, size_t width)
{
	return (uint32_t)bytes_integer(header + at, width, false);
}

/* Reads the sizes and the offset from the central header at `at`. Those that are all ones there
 * follow in its zip64 field. */
static bool read_extent(int fd, uint64_t at, struct npz_array *out)
{
	uint64_t *values[] = { &out->bytes, &out->packed, &out->at };
	uint8_t header[CENTRAL_HEADER], extra[UINT16_MAX];
	struct wire zip64 = { 0 };
	size_t length;

	if (!read_at(fd, at, header, sizeof(header)) || memcmp(header, "PK\1\2", 4) != 0)
		return false;
	out->packed = field_at(header, 20, 4);
	out->bytes = field_at(header, 24, 4);
	out->at = field_at(header, 42, 4);
	length = field_at(header, 30, 2);
	if (!read_at(fd, at + sizeof(header) + field_at(header, 28, 2), extra, length))
		return false;
	for (size_t i = 0; i + 4 <= length; i += 4 + field_at(extra, i + 2, 2))
		if (field_at(extra, i, 2) == ZIP64_FIELD)
			zip64 = wire_reader(extra + i + 4, length - i - 4);
	for (size_t i = 0; i < ARRAY_SIZE(values); i++)
		if (*values[i] == UINT32_MAX)
			*values[i] = wire_get_u64(&zip64);
	return !zip64.failed;
}

static int list_entry(struct npz_file *file, unzFile zip, int fd, uint64_t file_bytes)
{
	char name[NAME_BYTES + 1] = "";
	struct npz_array array;
	unz_file_info64 info;
	size_t length;

	if (unzGetCurrentFileInfo64(zip, &info, name, NAME_BYTES, NULL, 0, NULL, 0) != UNZ_OK)
		return UNZ_BADZIPFILE;
	length = strlen(name);
	if (length <= 4 || strcmp(name + length - 4, ".npy") != 0)
		return UNZ_OK;
	array = (struct npz_array){ .crc = (uint32_t)info.crc,
				    .deflated = info.compression_method == Z_DEFLATED };
	array.readable = !(info.flag & 1) && (array.deflated || info.compression_method == 0);
	if (!read_extent(fd, unzGetOffset64(zip), &array) || array.packed > file_bytes)
		return UNZ_BADZIPFILE;
	array.name = xstrndup(name, length - 4);
	ARRAY_APPEND(file->arrays, file->count, array);
	return UNZ_OK;
}

static int list_arrays(struct npz_file *file, int fd, uint64_t file_bytes, struct error *err)
{
	unzFile zip = unzOpen64(file->path);
	int status = zip ? unzGoToFirstFile(zip) : UNZ_BADZIPFILE;

	while (status == UNZ_OK && (status = list_entry(file, zip, fd, file_bytes)) == UNZ_OK)
		status = unzGoToNextFile(zip);
	if (zip)
		unzClose(zip);
	if (status != UNZ_END_OF_LIST_OF_FILE)
		return error_file(err, file->path,
				  "is a truncated or damaged zip archive; copy or save it again");
	return 0;
}

int npz_file_open(struct npz_file *out, const char *path, struct error *err)
{
	uint64_t bytes;
	char magic[4];
	SCOPED(file_close) int fd = -1;

	*out = (struct npz_file){ .path = path };
	if (file_size(&bytes, path, err) < 0)
		return -1;
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (read_at(fd, 0, magic, sizeof(magic)) && memcmp(magic, "PK\3\4", sizeof(magic)) == 0)
		return list_arrays(out, fd, bytes, err);
	return 0;
}

/* Returns the last of duplicate names, as numpy.load does. */
static const struct npz_array *find_name(const struct npz_file *file, const char *name)
{
	for (size_t i = file->count; name && i-- > 0;)
		if (strcmp(file->arrays[i].name, name) == 0)
			return &file->arrays[i];
	return NULL;
}

static const struct npz_array *find_customary(const struct npz_file *file, enum npz_split split,
					      bool labels)
{
	for (const char *const *name = customary[split][labels]; *name; name++)
		for (size_t i = file->count; i-- > 0;)
			if (strcasecmp(file->arrays[i].name, *name) == 0)
				return &file->arrays[i];
	return NULL;
}

static bool is_customary(const char *name, bool labels)
{
	for (size_t split = 0; split < ARRAY_SIZE(customary); split++)
		for (const char *const *known = customary[split][labels]; *known; known++)
			if (strcasecmp(name, *known) == 0)
				return true;
	return false;
}

static const struct npz_array *choose(const struct npz_file *file, const struct npz_query *query)
{
	const struct npz_array *found = find_name(file, query->name);
	bool labels = query->labels, new = query->split == NPZ_NEW;

	if (found || (query->name && !(new &&is_customary(query->name, labels))))
		return found;
	found = find_customary(file, new ? NPZ_TEST : query->split, labels);
	if (found || query->split == NPZ_TEST || query->split == NPZ_VALIDATION)
		return found;
	found = new ? find_name(file, query->train_name) : NULL;
	found = found ? found : find_customary(file, NPZ_NEW, labels);
	found = found ? found : find_customary(file, NPZ_TRAIN, labels);
	if (!found && file->count == 2) /* the order of more arrays is anyone's guess */
		found = find_name(file, labels ? "arr_1" : "arr_0");
	return !found && file->count == 1 && !query->with_samples ? file->arrays : found;
}

const struct npz_array *npz_file_find(const struct npz_file *file, const struct npz_query *query,
				      struct error *err)
{
	const struct npz_query train = { .labels = query->labels, .name = query->train_name };
	const struct npz_array *found = choose(file, query);
	bool held = query->split == NPZ_TEST || query->split == NPZ_VALIDATION;
	SCOPED_BUF struct buf text = { 0 };

	if (found && (!held || found != choose(file, &train)))
		return found;
	if (found)
		buf_addf(&text, "would use the array '%s' for both training and testing",
			 found->name);
	else if (query->name)
		buf_addf(&text, "has no array '%s'", query->name);
	else
		buf_addf(&text, "has no array with a customary name for %s",
			 query->labels ? "labels" : "samples");
	buf_addf(&text, "; set data.%s.%c_array to one of ",
		 query->split == NPZ_TRAIN ? "train" : "test", query->labels ? 'y' : 'x');
	for (size_t i = 0; i < file->count && i < LISTED; i++)
		buf_addf(&text, "%s'%.40s'", i ? ", " : "", file->arrays[i].name);
	error_file(err, file->path, "%s%s", text.data, file->count > LISTED ? ", ..." : "");
	return NULL;
}

/* A sequential read of one array. */
struct extraction {
	const struct npz_file *file;
	const struct npz_array *array;
	int fd;
	uint64_t next, left; /* offset and number of the stored bytes that have not been read */
	uint64_t done;	     /* bytes of output */
	uLong crc;
	z_stream stream;
	uint8_t input[1 << 16];
};

static int refuse_damage(const struct extraction *from, const char *how, struct error *err)
{
	return error_file(err, from->file->path,
			  "is damaged: its array '%s' %s; copy or save the file again",
			  from->array->name, how);
}

/* Call end_array even after failure. */
static int start_array(struct extraction *from, struct error *err)
{
	const struct npz_array *array = from->array;
	uint8_t header[LOCAL_HEADER];

	*from = (struct extraction){ from->file, array,
				     open(from->file->path, O_RDONLY | O_CLOEXEC) };
	if (!array->readable)
		return error_file(err, from->file->path,
				  "is encrypted or uses an unsupported compression method; save it "
				  "with numpy.savez_compressed()");
	if (!read_at(from->fd, array->at, header, sizeof(header)) ||
	    memcmp(header, "PK\3\4", 4) != 0 || (!array->deflated && array->packed != array->bytes))
		return refuse_damage(from, "has an invalid header", err);
	from->next = array->at + sizeof(header) + field_at(header, 26, 2) + field_at(header, 28, 2);
	from->left = array->packed;
	if (inflateInit2(&from->stream, -MAX_WBITS) != Z_OK)
		return error_set(err, "cannot decompress '%s': out of memory", from->file->path);
	return 0;
}

static void end_array(struct extraction *from)
{
	inflateEnd(&from->stream);
	file_close(&from->fd);
}

static bool read_stored(struct extraction *from, void *out, size_t length)
{
	from->next += length;
	from->left -= length;
	return read_at(from->fd, from->next - length, out, length);
}

static bool read_deflated(struct extraction *from, void *out, size_t length)
{
	z_stream *stream = &from->stream;
	int status = Z_OK;

	stream->next_out = out;
	stream->avail_out = (uInt)length;
	while (status == Z_OK && stream->avail_out) {
		if (stream->avail_in == 0) {
			stream->next_in = from->input;
			stream->avail_in = (uInt)numbers_min(sizeof(from->input), from->left);
			if (!read_stored(from, from->input, stream->avail_in))
				return false;
		}
		status = inflate(stream, Z_NO_FLUSH);
	}
	return stream->avail_out == 0;
}

static int read_block(struct extraction *from, void *out, size_t length, struct error *err)
{
	if (!(from->array->deflated ? read_deflated : read_stored)(from, out, length))
		return refuse_damage(from, "cannot be extracted", err);
	from->crc = crc32(from->crc, out, (uInt)length);
	from->done += length;
	if (from->done == from->array->bytes && from->crc != from->array->crc)
		return refuse_damage(from, "fails the CRC check", err);
	return 0;
}

static int extract(void *arg, struct cache_writer *writer, struct error *err)
{
	struct extraction *from = arg;
	uint64_t bytes = from->array->bytes, source;
	SCOPED_FREE char *block = xmalloc(BLOCK);
	int status = start_array(from, err) < 0 ? -1 : file_size(&source, from->file->path, err);

	for (uint64_t at = 0; status == 0 && at < bytes; at += BLOCK) {
		size_t length = numbers_min(BLOCK, bytes - at);
		double done = (double)at / (double)bytes * (double)source;

		if (read_block(from, block, length, err) < 0 ||
		    spool_append(cache_output(writer), block, length, err) < 0 ||
		    cache_progress(writer, (uint64_t)done, err) < 0)
			status = -1;
	}
	end_array(from);
	return status;
}

int npz_file_map(const struct npz_file *file, const struct npz_array *array, struct mapped *out,
		 struct error *err)
{
	struct extraction from = { file, array };
	SCOPED_FREE char *key = xasprintf("npz member %s", array->name);
	const struct cache_request request = { .key = key,
					       .sources = &file->path,
					       .source_count = 1,
					       .estimate = array->bytes,
					       .keep = array->bytes >= CACHE_SMALL_BYTES,
					       .write = extract,
					       .arg = &from };
	struct cache_file *cached;

	if (decompress_check_ratio(file->path, array->packed, array->bytes, err) < 0 ||
	    cache_file_open(&cached, &request, err) < 0)
		return -1;
	*out = mapped_cached(cached);
	return 0;
}

int npz_file_head(const struct npz_file *file, const struct npz_array *array, struct mapped *out,
		  struct error *err)
{
	struct extraction from = { file, array };
	size_t length = numbers_min(HEAD, array->bytes);
	SCOPED_FREE char *bytes = NULL;
	int status;

	if (decompress_check_ratio(file->path, array->packed, array->bytes, err) < 0)
		return -1;
	bytes = xmalloc(length + 1);
	status = start_array(&from, err) < 0 ? -1 : read_block(&from, bytes, length, err);
	end_array(&from);
	if (status == 0)
		*out = mapped_own(TAKE(bytes), length);
	return status;
}

void npz_file_release(struct npz_file *file)
{
	for (size_t i = 0; i < file->count; i++)
		free(file->arrays[i].name);
	free(file->arrays);
	*file = (struct npz_file){ 0 };
}
