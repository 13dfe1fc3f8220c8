/* Builds command lines and environments. Each addition leaves a NULL after the last value. */
#ifndef DSTRAIN_LIB_CONFIG_WORDS_H
#define DSTRAIN_LIB_CONFIG_WORDS_H

#include "lib/config/opt.h"

void words_take(struct opt_texts *words, char *owned);
void words_add(struct opt_texts *words, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Adds a flag with a value, unless that is NULL. */
void words_add_flag(struct opt_texts *words, const char *flag, const char *value);

#endif
