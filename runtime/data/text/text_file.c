/* Reads a whole text file into memory, to be parsed in place. */
#include "runtime/data/text/text_file.h"

#include <stdbool.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/decode.h"
#include "lib/system/gzip.h"

enum { READ = 1 << 20 };

/* A file format that dstrain cannot read as text, recognised by its magic bytes. */
struct signature {
	const char *magic;
	size_t length, offset;
	const char *suffix; /* required end of the file name, for formats that are zip archives */
	const char *advice;
};

#define MAGIC(bytes) .magic = (bytes), .length = sizeof(bytes) - 1
#define TO_CSV(reader) \
	"convert it to CSV, for example with " reader "(FILE).to_csv(OUT, index=False)"

static const struct signature binary_formats[] = {
	{ MAGIC("PK\3\4"), .suffix = ".npz",
	  .advice = "a NumPy .npz archive; extract its .npy files with `unzip`" },
	{ MAGIC("PK\3\4"), .suffix = ".xlsx",
	  .advice = "an Excel workbook; save the sheet as CSV" },
	{ MAGIC("PK\3\4"), .suffix = ".ods",
	  .advice = "an OpenDocument spreadsheet; save the sheet as CSV" },
	{ MAGIC("PK\3\4"), .suffix = ".pt",
	  .advice = "a PyTorch file; save its tensors with numpy.save()" },
	{ MAGIC("PK\3\4"), .advice = "a zip archive; extract it with `unzip`" },
	{ MAGIC("\xd0\xcf\x11\xe0"), .advice = "an Excel workbook; save the sheet as CSV" },
	{ MAGIC("\x28\xb5\x2f\xfd"), .advice = "zstd-compressed; decompress it with `zstd -d`" },
	{ MAGIC("\3757zXZ\0"), .advice = "xz-compressed; decompress it with `xz -d`" },
	{ MAGIC("1AY&SY"), .offset = 4,
	  .advice = "bzip2-compressed; decompress it with `bzip2 -d`" },
	{ MAGIC("7z\xbc\xaf"), .advice = "a 7-Zip archive; extract it with `7z x`" },
	{ MAGIC("ustar\0"), .offset = 257, .advice = "a tar archive; extract it with `tar -xf`" },
	{ MAGIC("ustar  \0"), .offset = 257, .advice = "a tar archive; extract it with `tar -xf`" },
	{ MAGIC("PAR1\x15"), .advice = "a Parquet file; " TO_CSV("pandas.read_parquet") },
	{ MAGIC("ARROW1\0"), .advice = "an Arrow (Feather) file; " TO_CSV("pandas.read_feather") },
	{ MAGIC("\xff\xff\xff\xff"), .suffix = ".arrow",
	  .advice = "an Arrow stream; convert it to CSV with pyarrow" },
	{ MAGIC("\x89HDF"), .advice = "an HDF5 file; save its arrays with numpy.save()" },
	{ MAGIC("SQLite format 3\0"), .advice = "an SQLite database; export a table as CSV" },
	{ MAGIC("\x89PNG"),
	  .advice = "a PNG image; stack the images into one array and save it with numpy.save()" },
	{ MAGIC("\xff\xd8\xff"),
	  .advice = "a JPEG image; stack the images into one array and save it with numpy.save()" },
	{ MAGIC("\x93NUMPY"), .advice = "a NumPy array, which needs data.format: npy" },
	{ MAGIC("version https://git-lfs"),
	  .advice = "a Git LFS pointer; fetch the data with `git lfs pull`" },
};

/* Text that is neither a table nor sparse samples. Letter case is ignored. */
static const struct {
	const char *begins, *advice;
} markup[] = {
	{ "<!DOCTYPE", "an HTML page; check that the download succeeded" },
	{ "<html", "an HTML page; check that the download succeeded" },
	{ "<?xml", "XML; convert it to CSV" },
	{ "[{", "JSON; convert it to CSV" },
	{ "{\"", "JSON; convert it to CSV" },
};

static bool has_suffix(const char *path, const char *suffix)
{
	const char *dot = strrchr(path, '.');

	return dot && strcasecmp(dot, suffix) == 0;
}

int text_file_check_binary(const void *bytes, size_t length, const char *path, struct error *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(binary_formats); i++) {
		const struct signature *format = &binary_formats[i];

		if (length >= format->offset + format->length &&
		    memcmp((const char *)bytes + format->offset, format->magic, format->length) ==
			    0 &&
		    (!format->suffix || has_suffix(path, format->suffix)))
			return error_set(err, "'%s' is %s", path, format->advice);
	}
	return 0;
}

int text_file_check(const struct buf *text, const char *path, struct error *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(markup); i++) {
		size_t length = strlen(markup[i].begins);

		if (text->length >= length &&
		    strncasecmp(text->data, markup[i].begins, length) == 0)
			return error_set(err, "'%s' is %s", path, markup[i].advice);
	}
	return text_file_check_binary(text->data, text->length, path, err);
}

int text_file_read(struct buf *text, const char *path, struct error *err)
{
	struct gzip *file;
	size_t got;
	int status;

	if (gzip_open(&file, path, err) < 0)
		return -1;
	do {
		status = gzip_read(file, buf_reserve(text, READ), READ, &got, err);
		text->length += got;
		if (status == 0 && text->length == got) /* before reading a large archive in vain */
			status = text_file_check(text, path, err);
	} while (status == 0 && got == READ);
	gzip_close(file);
	buf_add(text, "", 0);
	return status < 0 ? -1 : decode_text(text, path, err);
}
