/* The report as one HTML page: a template, filled in. */
#include "cmd/report/page.h"

#include <math.h>
#include <string.h>

#include "cmd/cli/layout_text.h"
#include "cmd/cli/output.h"
#include "cmd/report/caveats.h"
#include "cmd/report/html.h"
#include "cmd/report/outcome.h"
#include "cmd/report/subject.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/config/difference.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"

extern const char page_script[];
__asm__(".section .rodata\n.globl page_script\npage_script:\n"
	".incbin \"cmd/report/draw.js\"\n.incbin \"cmd/report/topology.js\"\n"
	".incbin \"cmd/report/page.js\"\n.byte 0\n"
	".previous\n");

#define TIMEOUT_S 60.0
#define ROUNDING  0.02 /* of the loss, which the run may have computed in bfloat16 */

/* Early runs have no record of their files, so only the scores can reveal other data. */
static int check_scores(const struct json *now, const struct json *then, struct error *err)
{
	double loss = json_get_real(now, "loss", NAN), before = json_get_real(then, "loss", NAN);
	uint64_t step = json_get_count(now, "step", 0), samples = json_get_count(now, "samples", 0);

	if (step != json_get_count(then, "step", step))
		return error_set(err, "the model that the run evaluated has no checkpoint");
	if (samples != json_get_count(then, "samples", samples) ||
	    fabs(loss - before) > ROUNDING * fmax(fabs(before), ROUNDING))
		return error_set(err, "the model's scores differ from those of the run, so the "
				      "test data may have changed");
	return 0;
}

/* Runs do not store predictions, so the report evaluates the model again. A child process does
 * that, so that a large model or invalid data costs only a chart. */
static struct json *run_eval(const struct subject *subject, struct error *err)
{
	char program[] = "/proc/self/exe", eval[] = "eval", json[] = "--json", quiet[] = "--quiet";
	char *argv[] = { program, eval, subject->run.dir, json, quiet, NULL };
	SCOPED_BUF struct buf output = { 0 };
	struct error why;
	const char *message;

	if (child_run(argv, TIMEOUT_S, &output, &why) == 0)
		return json_parse(output.data, output.length, err);
	message = strstr(why.text, "error: ");
	message = message ? message + strlen("error: ") : why.text;
	/* A remedy follows the semicolon, but its flags are those of eval. */
	error_set(err, "cannot evaluate the model again: %.*s", (int)strcspn(message, ";"),
		  message);
	return NULL;
}

/* Returns the output of `dstrain eval --json`, or an object whose `missing` gives the reason why it
 * is not available. Returns NULL unless the run has ended with a built-in classifier or regression
 * model. May block for a minute. Caller frees. */
static struct json *predictions_json(const struct subject *subject)
{
	const struct json *facts = subject->run.facts;
	struct json *json;
	struct error err;

	if (subject->run.live || settings_has(&subject->recipe, "model.script") ||
	    (!json_get(facts, "classes") && isnan(json_get_real(facts, "r2", NAN))))
		return NULL;
	json = run_eval(subject, &err);
	if (json && check_scores(json, subject_model(subject), &err) == 0) {
		json_remove(json, "model"); /* a path on this machine */
		return json;
	}
	json_free(json);
	json = json_object_new();
	json_add_text(json, "missing", err.text);
	return json;
}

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

/* Appends a section if the run has a layout. `named`: the report has several runs. */
static void print_placement(const struct subject *subject, bool named, struct buf *out)
{
	SCOPED_JSON struct json *plan = run_file_json(subject->run.dir, RUNDIR_PLAN);
	const struct json *layout = json_get(plan, "layout");
	SCOPED_BUF struct buf text = { 0 };

	if (!layout)
		return;
	buf_addf(out, "<section><h2>Placement of the model%s", named ? ": " : "");
	html_text(out, named ? subject->label : "");
	buf_addf(out, "</h2>");
	print_ranks(layout, out);
	layout_describe(layout, &text);
	buf_addf(&text, ". Memory and times per step are the planner's predictions.");
	html_element(out, "p class=\"note\"", buf_text(&text));
	buf_addf(out, "</section>\n");
}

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

static void print_recipe(const struct subject *subject, struct buf *out)
{
	buf_addf(out, "<details><summary>Recipe, including defaults</summary>");
	html_element(out, "pre", buf_text(&subject->recipe_text));
	buf_addf(out, "</details>\n");
}

/* Returns the index of the best of several runs; page->count if there is none. */
static size_t page_best(const struct page *page)
{
	return page->count > 1 ? outcome_best(page->subjects, page->count) : page->count;
}

static void print_title(const struct page *page, struct buf *out)
{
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

static void print_when(const struct page *page, struct buf *out)
{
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

static void print_caveats(const struct page *page, struct buf *out)
{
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

static void print_results(const struct page *page, struct buf *out)
{
	SCOPED_FREE struct headline(*figures)[FIGURES] = xcalloc(page->count, sizeof(*figures));

	for (size_t i = 0; i < page->count; i++)
		subject_figures(&page->subjects[i], figures[i]);
	if (page->count == 1)
		print_one(figures[0], out);
	else
		print_several(page, figures, out);
}

void page_print(const struct page *page, struct buf *out)
{
	struct template template = { .script = page_script, .serves = page->serves };

	print_title(page, &template.parts[PAGE_TITLE]);
	print_when(page, &template.parts[PAGE_WHEN]);
	print_facts(page, "error", " ended early: ", &template.parts[PAGE_ERRORS]);
	print_caveats(page, &template.parts[PAGE_CAVEATS]);
	print_results(page, &template.parts[PAGE_RESULTS]);
	for (size_t i = 0; i < page->count; i++)
		print_placement(&page->subjects[i], page->count > 1, &template.parts[PAGE_RECIPES]);
	if (page->count > 1)
		print_differences(page->subjects, page->count, &template.parts[PAGE_RECIPES]);
	else
		print_recipe(page->subjects, &template.parts[PAGE_RECIPES]);
	page_print_figures(page, &template.parts[PAGE_FIGURES]);
	template_print(&template, out);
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
