/* Identifies the format of a file from its first bytes. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_SIGNATURE_H
#define DSTRAIN_RUNTIME_DATA_TEXT_SIGNATURE_H

#include <stdbool.h>
#include <stddef.h>

struct error;

enum { SIGNATURE_BYTES = 4096 }; /* later bytes are ignored, except in ARFF */

enum file_kind {
	FILE_TEXT,   /* any other text, which may be a table */
	FILE_BINARY, /* an unknown binary format */
	FILE_NPY,
	FILE_ZIP, /* includes .npz */
	FILE_PARQUET,
	FILE_ARROW,
	FILE_IDX,
	FILE_IMAGE,
	FILE_JSON_LINES,
	FILE_ARFF,  /* has no reader, but passes for CSV with data.version < 5 */
	FILE_OTHER, /* recognised, but dstrain has no reader for it */
};

struct signature {
	enum file_kind kind;
	const char *name;   /* such as "a Parquet file" */
	const char *remedy; /* for a reader that cannot read the format; NULL for plain text */
	bool text;	    /* the format is text, so data.format: text can read it */
};

/* `head` is the start of a file, after decompression. Never returns NULL. */
const struct signature *signature_of(const void *head, size_t length);
/* Fails with the name of the format and its remedy. */
int signature_refuse(const struct signature *signature, const char *path, struct error *err);
/* Refuses a file of a known format other than plain text; with `markup`, accepts HTML, XML and
 * JSON too. Unknown binary files pass, so that the decoder can report their first invalid byte. */
int signature_check(const void *head, size_t length, bool markup, const char *path,
		    struct error *err);

#endif
