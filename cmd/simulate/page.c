/* A simulation in the template of reports. */
#include "cmd/simulate/page.h"

#include <string.h>

#include "cmd/report/html.h"
#include "cmd/simulate/outcome.h"
#include "cmd/simulate/scenario.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"

extern const char simulate_script[];
__asm__(".section .rodata\n.globl simulate_script\nsimulate_script:\n"
	".incbin \"cmd/report/draw.js\"\n.incbin \"cmd/simulate/page.js\"\n.byte 0\n"
	".previous\n");

static void print_results(const struct simulation_outcome *outcomes, size_t count, struct buf *out)
{
	SCOPED(table_release) struct table table = { 0 };
	size_t columns;

	outcome_table(&table, outcomes, count);
	columns = strlen(table.align);
	buf_addf(out, "<div class=\"wide\"><table class=\"results\">\n");
	for (size_t i = 0; i < table.count; i++) {
		if (i % columns == 0)
			buf_addf(out, "<tr>");
		html_element(out, i < columns || i % columns == 0 ? "th" : "td", table.cells[i]);
		if (i % columns == columns - 1)
			buf_addf(out, "</tr>\n");
	}
	buf_addf(out, "</table></div>\n");
}

static void print_notes(const char *notes, struct buf *out)
{
	buf_addf(out, "<h2>Assumptions</h2>\n<ul>\n");
	for (const char *line = notes; *line; line += strcspn(line, "\n") + 1) {
		SCOPED_FREE char *note = xstrndup(line, strcspn(line, "\n"));

		html_element(out, "li", note);
	}
	buf_addf(out, "</ul>\n");
}

void simulate_page(const struct scenario *scenario, const struct simulation_outcome *outcomes,
		   size_t count, const char *notes, struct buf *out)
{
	SCOPED_JSON struct json *curves = outcome_curves(outcomes, count, scenario->env.job_count);
	SCOPED_FREE char *title = scenario_title(scenario);
	struct template template = { .script = simulate_script };

	html_text(&template.parts[PAGE_TITLE], title);
	html_text(&template.parts[PAGE_WHEN], "Scheduling policies compared on the job trace ");
	html_text(&template.parts[PAGE_WHEN], scenario->flags->common.operands[0]);
	print_results(outcomes, count, &template.parts[PAGE_RESULTS]);
	print_notes(notes, &template.parts[PAGE_RECIPES]);
	json_print(curves, 0, &template.parts[PAGE_FIGURES]);
	template_print(&template, out);
}
