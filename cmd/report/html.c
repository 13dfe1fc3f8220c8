/* Escapes text for HTML, and fills in the template of pages. */
#include "cmd/report/html.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/digest.h"

void html_text(struct buf *out, const char *text)
{
	for (; *text; text++)
		if (strchr("&<>\"'", *text))
			buf_addf(out, "&#%d;", *text);
		else
			buf_add(out, text, 1);
}

void html_element(struct buf *out, const char *tag, const char *text)
{
	buf_addf(out, "<%s>", tag);
	html_text(out, text ? text : "");
	buf_addf(out, "</%.*s>", (int)strcspn(tag, " "), tag);
}

void html_json(struct buf *out, const char *json)
{
	for (; *json; json++)
		if (strchr("<>&", *json))
			buf_addf(out, "\\u%04x", (unsigned)*json);
		else
			buf_add(out, json, 1);
}

/* The Makefile copies Chart.js into the build directory, which is on the include path. */
extern const char page_template[], page_style[], page_library[];
__asm__(".section .rodata\n.globl page_template\npage_template:\n"
	".incbin \"cmd/report/page.html\"\n.byte 0\n"
	".globl page_style\npage_style:\n.incbin \"cmd/report/page.css\"\n.byte 0\n"
	".globl page_library\npage_library:\n.incbin \"chart.min.js\"\n.byte 0\n"
	".previous\n");

/* The content security policy allows only the embedded scripts and style sheet. */
static void print_policy(const struct template *template, struct buf *out)
{
	char library[DIGEST_BASE64], script[DIGEST_BASE64], style[DIGEST_BASE64];

	digest_base64(library, page_library, strlen(page_library));
	digest_base64(script, template->script, strlen(template->script));
	digest_base64(style, page_style, strlen(page_style));
	buf_addf(out,
		 "default-src 'none'; script-src 'sha256-%s' 'sha256-%s'; style-src 'sha256-%s'; "
		 "base-uri 'none'; form-action 'none'%s",
		 library, script, style, template->serves ? "; connect-src 'self'" : "");
}

static void print_field(const struct template *template, const char *name, struct buf *out)
{
	static const char *const names[PAGE_FIGURES] = { "title",   "when",    "errors",
							 "caveats", "results", "recipes" };

	if (strcmp(name, "policy") == 0)
		print_policy(template, out);
	else if (strcmp(name, "style") == 0)
		buf_add(out, page_style, strlen(page_style));
	else if (strcmp(name, "library") == 0)
		buf_add(out, page_library, strlen(page_library));
	else if (strcmp(name, "script") == 0)
		buf_add(out, template->script, strlen(template->script));
	else if (strcmp(name, "version") == 0)
		buf_addf(out, "%s", DSTRAIN_VERSION);
	else if (strcmp(name, "figures") == 0)
		html_json(out, buf_text(&template->parts[PAGE_FIGURES]));
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcmp(names[i], name) == 0)
			buf_addf(out, "%s", buf_text(&template->parts[i]));
}

void template_print(struct template *template, struct buf *out)
{
	const char *text = page_template, *open;

	while ((open = strstr(text, "{{"))) {
		SCOPED_FREE char *name = xstrndup(open + 2, strcspn(open + 2, "}"));

		buf_add(out, text, (size_t)(open - text));
		print_field(template, name, out);
		text = open + 2 + strlen(name) + 2;
	}
	buf_add(out, text, strlen(text));
	for (size_t i = 0; i < ARRAY_SIZE(template->parts); i++)
		buf_release(&template->parts[i]);
}
