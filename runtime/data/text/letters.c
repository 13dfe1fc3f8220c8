/* Letters and digits of any script. */
#include "runtime/data/text/letters.h"

#include <stddef.h>
#include <stdlib.h>

#include "lib/base/memory.h"

struct range {
	uint32_t first, last;
};

/* Every `step`th character maps to itself + `distance`. */
struct run {
	uint32_t first, last, step;
	int32_t distance;
};

#include "runtime/data/text/letters_table.h"

/* Ranges and runs begin with the same members. */
static int letters_compare(const void *key, const void *item)
{
	uint32_t code = *(const uint32_t *)key;
	const struct range *range = item;

	return code < range->first ? -1 : code > range->last;
}

bool letters_has(uint32_t code)
{
	if (code < 0x80)
		return (code >= '0' && code <= '9') ||
		       ((code | 0x20) >= 'a' && (code | 0x20) <= 'z');
	return bsearch(&code, letters, ARRAY_SIZE(letters), sizeof(*letters), letters_compare) !=
	       NULL;
}

bool letters_is_number(uint32_t code)
{
	if (code < 0x80)
		return code >= '0' && code <= '9';
	return bsearch(&code, numbers, ARRAY_SIZE(numbers), sizeof(*numbers), letters_compare) !=
	       NULL;
}

bool letters_joins(uint32_t code)
{
	return code >= 0x80 &&
	       bsearch(&code, marks, ARRAY_SIZE(marks), sizeof(*marks), letters_compare) != NULL;
}

uint32_t letters_small(uint32_t code)
{
	const struct run *run;

	if (code < 0x80)
		return code >= 'A' && code <= 'Z' ? code | 0x20 : code;
	run = bsearch(&code, capitals, ARRAY_SIZE(capitals), sizeof(*capitals), letters_compare);
	return run && (code - run->first) % run->step == 0 ? code + (uint32_t)run->distance : code;
}
