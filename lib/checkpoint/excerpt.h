/*
 * Reads parts of a safetensors file piece by piece. An excerpt consists of the file's header and
 * the elements of each item that selection_find finds in it.
 */
#ifndef DSTRAIN_LIB_CHECKPOINT_EXCERPT_H
#define DSTRAIN_LIB_CHECKPOINT_EXCERPT_H

#include <stddef.h>

struct buf;
struct error;
struct excerpt;
struct json;

/* `selection` is from selection_to_json; NULL selects everything. */
struct excerpt *excerpt_open(const char *path, const struct json *selection, struct error *err);
/* Like excerpt_open, for a file that has the sums of the residuals (names.h) of these files. */
struct excerpt *excerpt_open_sums(char *const *paths, size_t count, const struct json *selection,
				  struct error *err);
size_t excerpt_file_size(const struct excerpt *excerpt); /* 0: there are no residuals */
/* Appends the header, or about `most` further bytes. Appends nothing at the end. */
int excerpt_read(struct excerpt *excerpt, size_t most, struct buf *out, struct error *err);
void excerpt_free(struct excerpt *excerpt); /* may be NULL */

#endif
