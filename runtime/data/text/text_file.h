/* Reads a whole text file into memory, to be parsed in place. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_TEXT_FILE_H
#define DSTRAIN_RUNTIME_DATA_TEXT_TEXT_FILE_H

struct buf;
struct error;

/* Reads the file, gzipped or not, into an empty buf as UTF-8 (lib/system/decode.h); no byte of it
 * is 0. */
int text_file_read(struct buf *text, const char *path, struct error *err);
/* Refuses the first bytes of common files that are no text, such as a workbook. */
int text_file_check(const struct buf *text, const char *path, struct error *err);

#endif
