/* Recipes of the reported runs. */
#include "cmd/report/differences.h"

#include "cmd/report/html.h"
#include "cmd/report/subject.h"
#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/difference.h"

static void print_key(const struct setting *values, struct buf *out)
{
	buf_addf(out, "<tr>");
	html_element(out, "th scope=\"row\"", values->key);
	for (size_t i = 0; i < values->count; i++)
		html_element(out, "td", values->values[i][0] ? values->values[i] : "–");
	buf_addf(out, "</tr>\n");
}

static void print_differences(const struct subject *subjects, size_t count, struct buf *out)
{
	SCOPED_FREE const struct settings **recipes = xcalloc(count, sizeof(*recipes));
	SCOPED(settings_release) struct settings keys = { 0 };

	buf_addf(out, "<section><h2>Recipe differences</h2><div class=\"wide\">"
		      "<table><thead><tr><th>Key</th>");
	for (size_t i = 0; i < count; i++) {
		html_element(out, "th scope=\"col\"", subjects[i].label);
		recipes[i] = &subjects[i].recipe;
	}
	buf_addf(out, "</tr></thead><tbody>\n");
	settings_differences(recipes, count, &keys);
	for (size_t k = 0; k < keys.count; k++)
		print_key(&keys.entries[k], out);
	buf_addf(out, "</tbody></table></div>%s</section>\n",
		 keys.count ? "" : "<p class=\"note\">The recipes are identical.</p>");
}

void differences_print(const struct subject *subjects, size_t count, struct buf *out)
{
	if (count > 1) {
		print_differences(subjects, count, out);
		return;
	}
	buf_addf(out, "<details><summary>Recipe, including defaults</summary>");
	html_element(out, "pre", buf_text(&subjects[0].recipe_text));
	buf_addf(out, "</details>\n");
}
