/* Reads a whole text file into memory, to be parsed in place. */
#include "runtime/data/text/text_file.h"

#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/decode.h"
#include "lib/system/gzip.h"

enum { READ = 1 << 20 };

/* First bytes of common files that are not text samples. */
static const struct {
	const char *begins, *what;
} others[] = {
	{ "version https://git-lfs", "a pointer of Git LFS; fetch the data with `git lfs pull`" },
	{ "PK\3\4", "a zip file or a workbook; unpack it, or save the sheet as CSV" },
	{ "\xd0\xcf\x11\xe0", "a workbook; save the sheet as CSV" },
	{ "PAR1", "a Parquet file; save it as CSV" },
	{ "<!DOCTYPE", "a web page; was the download refused?" },
	{ "<html", "a web page; was the download refused?" },
	{ "<?xml", "XML; save it as CSV" },
	{ "[{", "JSON; save it as CSV" },
	{ "{\"", "JSON; save it as CSV" },
};

int text_file_check(const struct buf *text, const char *path, struct error *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		if (strncasecmp(buf_text(text), others[i].begins, strlen(others[i].begins)) == 0)
			return error_set(err, "'%s' is %s", path, others[i].what);
	return 0;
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
	} while (status == 0 && got == READ);
	gzip_close(file);
	buf_add(text, "", 0);
	if (status < 0 || text_file_check(text, path, err) < 0)
		return -1;
	return decode_text(text, path, err);
}
