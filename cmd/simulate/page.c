/* A simulation in the template of reports. */
#include "cmd/simulate/page.h"

#include <string.h>

#include "cmd/report/html.h"
#include "cmd/report/template.h"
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

struct page {
	const struct scenario *scenario;
	const struct simulation_outcome *outcomes;
	size_t count;
	const char *notes;
};

static void print_title(const void *arg, struct buf *out)
{
	const struct page *page = arg;
	SCOPED_FREE char *title = scenario_title(page->scenario);

	html_text(out, title);
}

static void print_trace(const void *arg, struct buf *out)
{
	const struct page *page = arg;

	html_text(out, "Scheduling policies compared on the job trace ");
	html_text(out, page->scenario->flags->common.operands[0]);
}

static void print_results(const void *arg, struct buf *out)
{
	const struct page *page = arg;
	SCOPED(table_release) struct table table = { 0 };
	size_t columns;

	outcome_table(&table, page->outcomes, page->count);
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

static void print_notes(const void *arg, struct buf *out)
{
	const struct page *page = arg;

	buf_addf(out, "<h2>Assumptions</h2>\n<ul>\n");
	for (const char *line = page->notes; *line; line += strcspn(line, "\n") + 1) {
		SCOPED_FREE char *note = xstrndup(line, strcspn(line, "\n"));

		html_element(out, "li", note);
	}
	buf_addf(out, "</ul>\n");
}

static void print_figures(const void *arg, struct buf *out)
{
	const struct page *page = arg;
	SCOPED_JSON struct json *json =
		outcome_curves(page->outcomes, page->count, page->scenario->env.job_count);
	SCOPED_BUF struct buf text = { 0 };

	json_print(json, 0, &text);
	html_json(out, buf_text(&text));
}

static const struct template_field fields[] = {
	{ "title", print_title },   { "when", print_trace },	  { "results", print_results },
	{ "recipes", print_notes }, { "figures", print_figures },
};

void simulate_page(const struct scenario *scenario, const struct simulation_outcome *outcomes,
		   size_t count, const char *notes, struct buf *out)
{
	const struct page page = { scenario, outcomes, count, notes };
	const struct template template = { .fields = fields,
					   .count = ARRAY_SIZE(fields),
					   .script = simulate_script };

	template_print(&template, &page, out);
}
