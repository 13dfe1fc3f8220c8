/* Escaping for HTML. */
/* tags: quick */
#include "tests/support/unit.h"

#include "cmd/report/html.h"
#include "lib/base/buf.h"

static void text_is_safe_in_elements_and_attributes(void **state)
{
	struct buf out = { 0 };

	(void)state;
	html_element(&out, "td class=\"x\"", "<é & \"b\" 'c'>");
	html_element(&out, "p", NULL);
	assert_string_equal(
		buf_text(&out),
		"<td class=\"x\">&#60;é &#38; &#34;b&#34; &#39;c&#39;&#62;</td><p></p>");
	buf_release(&out);
}

static void json_cannot_end_its_script(void **state)
{
	struct buf out = { 0 };

	(void)state;
	html_json(&out, "[\"</script>&\"]");
	assert_string_equal(buf_text(&out), "[\"\\u003c/script\\u003e\\u0026\"]");
	buf_release(&out);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(text_is_safe_in_elements_and_attributes),
		cmocka_unit_test(json_cannot_end_its_script),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
