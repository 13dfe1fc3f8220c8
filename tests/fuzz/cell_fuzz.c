/* One cell of a table, and the same bytes as the start of a file of unknown format. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include <float.h>
#include <math.h>

#include "runtime/data/text/date.h"
#include "runtime/data/text/numeral.h"
#include "runtime/data/text/signature.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	char *text = xstrndup((const char *)bytes, length);
	struct error err;

	assert(signature_of(bytes, length)->name);
	date_matches(text);
	numeral_decimal(text);
	for (enum decimal decimal = DECIMAL_AUTO; decimal <= DECIMAL_COMMA; decimal++) {
		struct numeral_rules rules = { .decimal = decimal };
		struct numeral_unit unit = { 0 };
		double value, plain;
		int status = numeral_cell(&value, text, &rules, &unit, &err);

		/* Units only add to the numbers that are accepted. */
		if (numeral_read(&plain, text, decimal, &err) == 0 && fabs(plain) <= FLT_MAX)
			assert(status == 0 && value == plain);
		if (status < 0 || isnan(value))
			continue;
		assert(unit.known && fabs(value) <= FLT_MAX);
		unit = numeral_unit_of(unit.text); /* as read back from a schema */
		assert(numeral_cell(&plain, text, &rules, &unit, &err) == 0 && plain == value);
		assert(numeral_set_na(&rules, &text, 1, &err) == 0 && numeral_is_na(text, &rules));
	}
	free(text);
	return 0;
}
