/* Masking of secrets. */
/* tags: quick */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/mask.h"
#include "lib/base/scoped.h"

static const char printed[] = "a token-123, token-123456 token-12 'first line\\nsecond line' "
			      "short ttoken-123token-123 token-1234";
static const char masked[] = "a ***, *** token-12 '***\\n***' short t****** ***4";

static int add_secrets(void **state)
{
	(void)state;
	mask_add("token-123");
	mask_add("token-123456");
	mask_add("first line\r\nsecond line\n");
	mask_add("short");
	mask_add("");
	return 0;
}

static void the_longest_secret_is_masked_and_short_ones_are_not(void **state)
{
	char text[sizeof(printed)];

	(void)state;
	memcpy(text, printed, sizeof(text));
	mask_text(text);
	assert_string_equal(text, masked);
}

static void a_stream_is_masked_wherever_it_is_cut(void **state)
{
	(void)state;
	for (size_t cut = 0; cut < sizeof(printed); cut++) {
		SCOPED_BUF struct buf in = { 0 }, out = { 0 };

		buf_add(&in, printed, cut);
		mask_stream(&out, &in, false);
		buf_addf(&in, "%s", printed + cut);
		mask_stream(&out, &in, false);
		assert_string_equal(buf_text(&in), "token-1234");
		mask_stream(&out, &in, true);
		assert_string_equal(buf_text(&out), masked);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_longest_secret_is_masked_and_short_ones_are_not),
		cmocka_unit_test(a_stream_is_masked_wherever_it_is_cut),
	};

	return cmocka_run_group_tests(tests, add_secrets, NULL);
}
