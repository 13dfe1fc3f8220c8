/* The placement of a divided model, from plan.json. */
#include "cmd/report/placement.h"

#include <string.h>

#include "cmd/cli/layout_text.h"
#include "cmd/report/html.h"
#include "cmd/report/subject.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"

static void print_ranks(const struct json *layout, struct buf *out)
{
	SCOPED(table_release) struct table table = { 0 };
	size_t columns;

	layout_table(layout, &table);
	columns = strlen(table.align);
	buf_addf(out, "<div class=\"wide\"><table class=\"results\"><thead>");
	for (size_t i = 0; i < table.count; i += columns) {
		buf_addf(out, "<tr>");
		for (size_t column = 0; column < columns; column++)
			html_element(out, i ? "td" : "th scope=\"col\"", table.cells[i + column]);
		buf_addf(out, "</tr>%s\n", i ? "" : "</thead><tbody>");
	}
	buf_addf(out, "</tbody></table></div>");
}

/* `label` is NULL in the report of a single run. */
static void print_placement(const struct json *layout, const char *label, struct buf *out)
{
	SCOPED_BUF struct buf text = { 0 };

	buf_addf(out, "<section><h2>Placement of the model%s", label ? ": " : "");
	html_text(out, label ? label : "");
	buf_addf(out, "</h2>");
	print_ranks(layout, out);
	layout_describe(layout, &text);
	buf_addf(&text, ". Memory and times per step are the planner's predictions.");
	html_element(out, "p class=\"note\"", buf_text(&text));
	buf_addf(out, "</section>\n");
}

void placement_print(const struct subject *subjects, size_t count, struct buf *out)
{
	for (size_t i = 0; i < count; i++) {
		SCOPED_JSON struct json *plan = run_file_json(subjects[i].run.dir, RUNDIR_PLAN);

		if (json_get(plan, "layout"))
			print_placement(json_get(plan, "layout"),
					count > 1 ? subjects[i].label : NULL, out);
	}
}
