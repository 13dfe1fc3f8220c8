/* Text within HTML. */
#include "cmd/report/html.h"

#include <string.h>

#include "lib/base/buf.h"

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
