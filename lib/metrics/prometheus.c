/* metrics.prom: the newest figures, in the text format that Prometheus reads; the textfile
 * collector of node_exporter takes such files from a directory. */
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/metrics/figure.h"
#include "lib/metrics/metrics.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define EVERY_S 1.0 /* seconds between two files */

struct prometheus {
	char *path;
	char *labels; /* of every figure: a name alone may be that of another run, too */
	double written;
	bool failing; /* a warning has been logged */
	struct {
		bool known;
		double value;
	} * values; /* for each of `figures` */
};

static void add_label(struct buf *to, const char *key, const char *value)
{
	buf_addf(to, "%s%s=\"", to->length ? "," : "", key);
	for (; *value; value++) {
		if (*value == '\n')
			buf_addf(to, "\\n");
		else
			buf_addf(to, "%s%c", *value == '"' || *value == '\\' ? "\\" : "", *value);
	}
	buf_addf(to, "\"");
}

static void add_metric(struct buf *to, const char *name, const char *type, const char *help)
{
	buf_addf(to, "# HELP dstrain_%s %s\n# TYPE dstrain_%s %s\n", name, help, name, type);
}

static void add_figures(const struct prometheus *p, struct buf *to)
{
	for (size_t i = 0; figures[i].kind; i++) {
		double value = p->values[i].value;

		if (!p->values[i].known)
			continue;
		add_metric(to, figures[i].metric, figures[i].sums ? "counter" : "gauge",
			   figures[i].help);
		buf_addf(to, "dstrain_%s{%s} ", figures[i].metric, p->labels);
		if (isnan(value))
			buf_addf(to, "NaN\n");
		else
			buf_addf(to, "%.15g\n", value);
	}
}

/* A finished run keeps its metrics, and reports its final state. */
static void add_end(const struct prometheus *p, const struct json *result, struct buf *to)
{
	add_metric(to, "active", "gauge", "1 while the run is active, 0 after it has ended.");
	buf_addf(to, "dstrain_active{%s} %d\n", p->labels, !result);
	if (!result)
		return;
	add_metric(to, "exit_status", "gauge", "Exit status of the run: 0 if it is complete.");
	buf_addf(to, "dstrain_exit_status{%s} %llu\n", p->labels,
		 json_get_count(result, "exit_status", 1));
	add_metric(to, "end_timestamp_seconds", "gauge", "Unix time at which the run ended.");
	buf_addf(to, "dstrain_end_timestamp_seconds{%s} %.3f\n", p->labels,
		 json_get_real(result, "ended", 0));
}

/* Replaces the file, so that no reader sees half of it. node_exporter is another user. After a
 * failure, the old file stays until the next call. */
static void replace(struct prometheus *p, const struct json *result)
{
	SCOPED_FREE char *temporary = xasprintf("%s" FILE_TEMPORARY, p->path);
	FILE *file = fopen(temporary, "we");
	SCOPED_BUF struct buf text = { 0 };
	int status = -1;

	add_end(p, result, &text);
	add_figures(p, &text);
	if (file) {
		status = fwrite(text.data, 1, text.length, file) == text.length ? 0 : -1;
		status |= fchmod(fileno(file), 0644);
		status |= fclose(file);
	}
	if (status == 0)
		status = rename(temporary, p->path);
	if (status != 0 && !p->failing)
		log_warn("cannot write '%s': %s", p->path, strerror(errno));
	if (status != 0)
		unlink(temporary);
	p->failing = status != 0;
	p->written = clock_now();
}

static void prometheus_close(void *state, const struct json *result)
{
	SCOPED_FREE struct prometheus *p = state;

	if (result)
		replace(p, result);
	free(p->path);
	free(p->labels);
	free(p->values);
}

static void *prometheus_open(const struct metrics_env *env, struct error *err)
{
	struct prometheus *p = xcalloc(1, sizeof(*p));
	SCOPED_FREE char *dir = path_absolute(env->dir);
	struct buf labels = { 0 };
	size_t count = 0;

	(void)err;
	while (figures[count].kind)
		count++;
	add_label(&labels, "run", env->name);
	add_label(&labels, "directory", dir);
	p->labels = buf_take(&labels);
	p->path = path_join(env->dir, "metrics.prom");
	p->values = xcalloc(count, sizeof(*p->values));
	replace(p, NULL);
	return p;
}

static void prometheus_write(void *state, const struct json *row)
{
	struct prometheus *p = state;
	const char *kind = json_get_text(row, "kind");

	for (size_t i = 0; figures[i].kind; i++) {
		const struct json *value = json_get(row, figures[i].key);

		if (!figures[i].metric || strcmp(figures[i].kind, kind) != 0 || !value)
			continue;
		if (!figures[i].sums)
			p->values[i].value = json_number(value, NAN);
		else
			p->values[i].value += json_number(value, 0);
		p->values[i].known = !isnan(p->values[i].value) || figures[i].diverges;
	}
	if (clock_now() >= p->written + EVERY_S)
		replace(p, NULL);
}

const struct metrics_sink metrics_prometheus = {
	.entry = { .name = "prometheus",
		   .summary = "metrics.prom: the latest metrics, for node_exporter's textfile "
			      "collector" },
	.open = prometheus_open,
	.write = prometheus_write,
	.close = prometheus_close,
};
