/* Expands operands that name directories of runs, such as that of a sweep. */
#ifndef DSTRAIN_CMD_REPORT_RUN_WORDS_H
#define DSTRAIN_CMD_REPORT_RUN_WORDS_H

#include <stddef.h>

struct run_words {
	char **words;
	size_t count;
};

/* Replaces each directory of runs with its runs, sorted by name. Caller releases. */
struct run_words run_words_expand(const char *const *operands, size_t count);
void run_words_release(struct run_words *runs);

#endif
