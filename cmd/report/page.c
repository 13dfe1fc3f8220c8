/* The report as one HTML page: a template, filled in. */
#include "cmd/report/page.h"

#include <stdlib.h>

#include "cmd/cli/moment.h"
#include "cmd/report/caveats.h"
#include "cmd/report/differences.h"
#include "cmd/report/html.h"
#include "cmd/report/outcome.h"
#include "cmd/report/placement.h"
#include "cmd/report/predictions.h"
#include "cmd/report/subject.h"
#include "cmd/report/template.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"

extern const char page_script[];
__asm__(".section .rodata\n.globl page_script\npage_script:\n"
	".incbin \"cmd/report/draw.js\"\n.incbin \"cmd/report/topology.js\"\n"
	".incbin \"cmd/report/page.js\"\n.byte 0\n"
	".previous\n");

/* Returns the index of the best of several runs; page->count if there is none. */
static size_t page_best(const struct page *page)
{
	return page->count > 1 ? outcome_best(page->subjects, page->count) : page->count;
}

static void print_title(const void *arg, struct buf *out)
{
	const struct page *page = arg;

	if (page->title) {
		html_text(out, page->title);
		return;
	}
	for (size_t i = 0; i < page->count && i < 3; i++) {
		html_text(out, i ? ", " : "");
		html_text(out, page->subjects[i].label);
	}
	if (page->count > 3)
		buf_addf(out, " and %zu more", page->count - 3);
}

static void print_when(const void *arg, struct buf *out)
{
	const struct page *page = arg;
	double start = json_get_real(page->subjects[0].run.facts, "started", 0);
	const char *command = json_get_text(page->subjects[0].run.facts, "command");

	if (page->count == 1 && command) {
		html_element(out, "code", command);
		html_text(out, ". ");
	}
	if (page->count == 1 && start > 0)
		buf_addf(out, "Started %s. ", moment_show(start).text);
	buf_addf(out, "Report generated %s.", moment_show(clock_wall()).text);
}

/* Prints a paragraph for each run that has the fact `key`, which is also its CSS class. */
static void print_facts(const struct page *page, const char *key, const char *separator,
			struct buf *out)
{
	for (size_t i = 0; i < page->count; i++) {
		const char *text = json_get_text(page->subjects[i].run.facts, key);

		if (!text)
			continue;
		buf_addf(out, "<p class=\"%s\">", key);
		html_element(out, "b", page->subjects[i].label);
		html_text(out, separator);
		html_text(out, text);
		buf_addf(out, "</p>\n");
	}
}

static void print_errors(const void *page, struct buf *out)
{
	print_facts(page, "error", " ended early: ", out);
}

static void print_caveats(const void *arg, struct buf *out)
{
	const struct page *page = arg;
	SCOPED(caveats_release) struct caveats caveats = { 0 };

	caveats_find(&caveats, page->subjects, page->count);
	for (size_t i = 0; i < caveats.count; i++) {
		buf_addf(out, "<p class=\"error\"><b>Warning:</b> ");
		html_text(out, caveats.texts[i]);
		buf_addf(out, "</p>\n");
	}
	print_facts(page, "advice", ": ", out);
}

/* The script fills in new texts by these attributes. */
static void print_figure(struct buf *out, const char *tag, size_t run, size_t figure,
			 const char *text, bool hidden)
{
	buf_addf(out, "<%s data-run=\"%zu\" data-figure=\"%zu\"%s>", tag, run, figure,
		 hidden ? " hidden" : "");
	html_text(out, text);
	buf_addf(out, "</%s>", tag);
}

static void print_one(const struct headline *figures, struct buf *out)
{
	buf_addf(out, "<dl class=\"figures\">\n");
	for (size_t f = 0; f < FIGURES; f++) {
		buf_addf(out, "<div data-figure=\"%zu\"%s>", f,
			 figures[f].text[0] ? "" : " hidden");
		html_element(out, "dt", figures[f].label);
		print_figure(out, "dd", 0, f, figures[f].text, false);
		buf_addf(out, "</div>\n");
	}
	buf_addf(out, "</dl>\n");
}

static void print_several(const struct page *page, struct headline (*figures)[FIGURES],
			  struct buf *out)
{
	size_t best = page_best(page);
	bool hidden[FIGURES];

	buf_addf(out, "<div class=\"wide\"><table class=\"results\"><thead><tr><th>Run</th>");
	for (size_t f = 0; f < FIGURES; f++) {
		hidden[f] = true;
		for (size_t i = 0; i < page->count; i++)
			hidden[f] &= !figures[i][f].text[0];
		buf_addf(out, "<th scope=\"col\" data-figure=\"%zu\"%s>%s</th>", f,
			 hidden[f] ? " hidden" : "", figures[0][f].label);
	}
	buf_addf(out, "</tr></thead><tbody>\n");
	for (size_t i = 0; i < page->count; i++) {
		buf_addf(out, "<tr%s>", i == best ? " class=\"best\"" : "");
		html_element(out, "th scope=\"row\"", page->subjects[i].label);
		for (size_t f = 0; f < FIGURES; f++)
			print_figure(out, "td", i, f, figures[i][f].text, hidden[f]);
		buf_addf(out, "</tr>\n");
	}
	buf_addf(out, "</tbody></table></div>\n");
}

static void print_results(const void *arg, struct buf *out)
{
	const struct page *page = arg;
	struct headline(*figures)[FIGURES] = xcalloc(page->count, sizeof(*figures));

	for (size_t i = 0; i < page->count; i++)
		subject_figures(&page->subjects[i], figures[i]);
	if (page->count == 1)
		print_one(figures[0], out);
	else
		print_several(page, figures, out);
	free(figures);
}

static void print_recipes(const void *arg, struct buf *out)
{
	const struct page *page = arg;

	placement_print(page->subjects, page->count, out);
	differences_print(page->subjects, page->count, out);
}

static void print_json(const void *arg, struct buf *out)
{
	const struct page *page = arg;
	SCOPED_BUF struct buf text = { 0 };

	page_print_figures(page, &text);
	html_json(out, buf_text(&text));
}

static const struct template_field fields[] = {
	{ "title", print_title },     { "when", print_when },	    { "errors", print_errors },
	{ "caveats", print_caveats }, { "results", print_results }, { "recipes", print_recipes },
	{ "figures", print_json },
};

void page_print(const struct page *page, struct buf *out)
{
	const struct template template = { fields, ARRAY_SIZE(fields), page_script, page->serves };

	template_print(&template, page, out);
}

void page_print_figures(const struct page *page, struct buf *out)
{
	struct json *json = json_object_new(), *runs = json_array_new();
	size_t best = page_best(page);

	for (size_t i = 0; i < page->count; i++) {
		struct subject *subject = &page->subjects[i];

		if (!subject->predictions && (i == best || page->count == 1))
			subject->predictions = predictions_json(subject);
		json_add(runs, NULL, subject_json(subject));
	}
	if (best < page->count)
		json_add_count(json, "best", best);
	json_add_bool(json, "serves", page->serves);
	json_add(json, "runs", runs);
	json_print(json, 0, out);
	json_free(json);
}
