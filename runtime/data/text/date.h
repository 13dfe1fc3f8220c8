/* Recognises dates and times in table cells. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_DATE_H
#define DSTRAIN_RUNTIME_DATA_TEXT_DATE_H

#include <stdbool.h>

/* True if `text` looks like a date or time, such as "2024-10-04", "4 Oct 2024" or "9:30". */
bool date_matches(const char *text);
/* True only for dates with a word, such as "4 Oct", which may also parse as a number and a unit. */
bool date_in_words(const char *text);

#endif
