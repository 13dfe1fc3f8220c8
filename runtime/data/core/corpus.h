/* Streams the text of a file for language modelling: plain text, or fields of JSON Lines. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_CORPUS_H
#define DSTRAIN_RUNTIME_DATA_CORE_CORPUS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"

struct buf;
struct error;

struct corpus_params {
	struct opt_texts fields; /* hold the text of JSON Lines */
	const char *separator;	 /* follows the text of each record */
	bool raw;		 /* keep the encoding, line endings and combining accents */
	bool keep_accents;	 /* do not compose them, even without `raw` */
	bool bytes;		 /* the text need not be UTF-8; implies raw */
	bool plain; /* without `fields`, read JSON Lines as plain text instead of failing */
};

/* Consecutive whole characters, without NULs. */
struct corpus_chunk {
	const char *path;
	const uint8_t *text;
	size_t length;
	size_t line; /* of the file, 1-based, at the start of the text */
	bool record; /* all text comes from that line */
	double done; /* fraction of the file that has been read */
};

typedef int corpus_visit(void *arg, const struct corpus_chunk *chunk, struct error *err);

/*
 * Passes the text to `visit` in order, and appends warnings to `notes`, which may be NULL. A file
 * without text is an error. Memory is bounded, except for plain text that is not UTF-8.
 */
int corpus_read(const char *path, const struct corpus_params *params, corpus_visit *visit,
		void *arg, struct buf *notes, struct error *err);
size_t corpus_line(const struct corpus_chunk *chunk, size_t at); /* line of byte `at` */

#endif
