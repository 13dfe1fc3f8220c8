/* Reads links from files: detects the format, and parses tables of measured clouds. */
#include "lib/links/links_file.h"

#include <ctype.h>
#include <float.h>
#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/suggest.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/links/topology.h"
#include "lib/system/decode.h"
#include "lib/system/log.h"

enum { FILE_BYTES = 256 << 20 };

static const double bytes_per_gbit = 1e9 / 8, s_per_ms = 1e-3;

/* Lines of cells between commas, semicolons or tabs. */
struct cell {
	const char *text;
	int column;
};
struct row {
	struct cell *cells;
	size_t count;
	int line;
};
struct table {
	char *text; /* cells point into it */
	const char *path;
	struct row *rows;
	size_t count;
	struct problems *problems;
};

static const char *const pair_header[] = { "region_a", "region_b", "delay_ms", "bandwidth_gbps" };

enum { PAIR_COLUMNS = ARRAY_SIZE(pair_header) };

static char *links_file_skip_blanks(char *text)
{
	return text + strspn(text, " ");
}

/* Ends the cell at `text`, which may be quoted. Returns the start of the next one, NULL after the
 * last. */
static char *cut_cell(char **text, char separator)
{
	char *start = links_file_skip_blanks(*text),
	     *quote = *start == '"' ? strchr(start + 1, '"') : NULL;
	char *next, *end;

	if (quote &&
	    strchr((char[]){ separator, '\r', '\0' }, *links_file_skip_blanks(quote + 1))) {
		*text = start + 1;
		*quote = '\0';
		next = links_file_skip_blanks(quote + 1);
		return *next == separator ? next + 1 : NULL;
	}
	next = strchr(start, separator);
	end = next ? next : start + strlen(start);
	while (end > start && isspace((unsigned char)end[-1]))
		end--;
	*text = start;
	*end = '\0';
	return next ? next + 1 : NULL;
}

/* Ignores the separators that spreadsheets write for empty cells at the end of lines and of the
 * file. */
static void links_file_add_row(struct table *table, char *line, int number, char separator)
{
	size_t most = table->count ? table->rows[0].count : SIZE_MAX, used = 0;
	struct row row = { .line = number };

	for (char *text = line, *next; text; text = next) {
		next = cut_cell(&text, separator);
		row.cells = xgrow(row.cells, row.count, sizeof(*row.cells));
		row.cells[row.count++] = (struct cell){ text, (int)(text - line) + 1 };
		used = text[0] ? row.count : used;
	}
	while (row.count > used && (row.count > most || table->count == 0 || used == 0))
		row.count--;
	if (row.count == 0) {
		free(row.cells);
		return;
	}
	if (table->count == 1 && table->rows[0].count == 1) /* a title */
		free(table->rows[--table->count].cells);
	table->rows = xgrow(table->rows, table->count, sizeof(*table->rows));
	table->rows[table->count++] = row;
}

static bool is_blank(const char *line)
{
	return line[strspn(line, " \t\r")] == '\0' || line[0] == '#';
}

static struct table table_read(const char *text, const char *path, struct problems *problems)
{
	struct table table = { .text = xstrdup(text), .path = path, .problems = problems };
	char *line = table.text, separator = '\0';
	int number = 1;

	for (char *next; line; line = next, number++) {
		next = strchr(line, '\n');
		if (next)
			*next++ = '\0';
		if (is_blank(line))
			continue;
		if (!separator && strncasecmp(line, "sep=", 4) == 0) { /* a hint for spreadsheets */
			separator = line[4];
			continue;
		}
		if (!separator)
			separator = strchr(line, '\t') ? '\t' : strchr(line, ';') ? ';' : ',';
		links_file_add_row(&table, line, number, separator);
	}
	return table;
}

static void table_release(struct table *table)
{
	for (size_t i = 0; i < table->count; i++)
		free(table->rows[i].cells);
	free(table->rows);
	free(table->text);
}

static struct place links_file_place_of(const struct table *table, const struct row *row,
					size_t cell)
{
	return (struct place){ table->path, row->line, row->cells[cell].column };
}

/* NAN for an empty cell, or after reporting. */
static double links_file_read_number(struct table *table, const struct row *row, size_t cell,
				     double least)
{
	const char *text = row->cells[cell].text;
	struct error err;
	double value = NAN;

	if (text[0] == '\0')
		return NAN;
	if (units_real(&value, text, &err) < 0 || value < least) {
		problems_add(table->problems, links_file_place_of(table, row, cell),
			     strchr(text, ',') ? "'%s' has a comma; write decimals with a point"
					       : "'%s' is not a number above 0",
			     text);
		return NAN;
	}
	return value;
}

/* Stores a number of a matrix in a pair. */
typedef void put_number(struct link_pair *pair, double value);

static void put_gbps(struct link_pair *pair, double value)
{
	pair->bytes_per_s = value * bytes_per_gbit;
}

static void put_rtt_ms(struct link_pair *pair, double value)
{
	pair->rtt_s = pair->rtt_min_s = value * s_per_ms;
}

/* Like links_find, but ignores case. */
static size_t find_host(const struct links *links, const char *name)
{
	size_t host = 0;

	while (host < links->hosts && strcasecmp(links->names[host], name) != 0)
		host++;
	return host;
}

/* Rows send, columns receive. Names that are not in the links are skipped. */
static void read_matrix(struct table *table, struct links *links, put_number *put, double least)
{
	const struct row *header = &table->rows[0];
	size_t *columns = xcalloc(header->count, sizeof(*columns));

	for (size_t j = 1; j < header->count; j++)
		columns[j] = find_host(links, header->cells[j].text);
	for (size_t i = 1; i < table->count; i++) {
		const struct row *row = &table->rows[i];
		size_t from = find_host(links, row->cells[0].text);

		if (row->count != header->count)
			problems_add(
				table->problems, links_file_place_of(table, row, row->count - 1),
				"%zu cells; the first line has %zu", row->count, header->count);
		for (size_t j = 1; row->count == header->count && j < row->count; j++) {
			double value = links_file_read_number(table, row, j, least);

			if (from < links->hosts && columns[j] < links->hosts && from != columns[j])
				put(links_pair(links, from, columns[j]), value);
		}
	}
	free(columns);
}

/* Takes the names of the hosts from the first line of a matrix. */
static void name_hosts(struct table *table, struct links *links)
{
	const struct row *header = &table->rows[0];
	const char **names = xcalloc(header->count, sizeof(*names));

	for (size_t j = 1; j < header->count; j++)
		names[j - 1] = header->cells[j].text;
	links_init(links, names, header->count - 1);
	free(names);
	for (size_t j = 0; j < links->hosts; j++)
		if (!links->names[j][0] || find_host(links, links->names[j]) != j)
			problems_add(table->problems, links_file_place_of(table, header, j + 1),
				     "the name '%s' is empty or a duplicate", links->names[j]);
	for (size_t i = 1; i < table->count; i++)
		if (find_host(links, table->rows[i].cells[0].text) == links->hosts)
			problems_add(table->problems,
				     links_file_place_of(table, &table->rows[i], 0),
				     "'%s' is not in the first line", table->rows[i].cells[0].text);
}

/* Finds the columns of a table of pairs, and reports missing ones. Returns false for a matrix,
 * which has at most two of their names. */
static bool find_pair_columns(const struct table *table, size_t column[PAIR_COLUMNS])
{
	const struct row *header = &table->rows[0];
	size_t found = 0;

	for (size_t i = 0; i < PAIR_COLUMNS; i++) {
		column[i] = 0;
		while (column[i] < header->count &&
		       !suggest_same(header->cells[column[i]].text, pair_header[i]))
			column[i]++;
		found += column[i] < header->count;
	}
	for (size_t i = 0; found > 2 && i < PAIR_COLUMNS; i++)
		if (column[i] == header->count)
			problems_add(table->problems, links_file_place_of(table, header, 0),
				     "missing column '%s'", pair_header[i]);
	return found > 2;
}

/* Takes the names of the hosts in the order of their first rows. */
static void name_regions(const struct table *table, const size_t *column, struct links *links)
{
	const char **names = xcalloc(2 * table->count, sizeof(*names));
	size_t count = 0;

	for (size_t i = 1; i < table->count; i++)
		for (size_t side = 0; side < 2 && column[side] < table->rows[i].count; side++) {
			const char *name = table->rows[i].cells[column[side]].text;
			size_t known = 0;

			while (known < count && strcasecmp(names[known], name) != 0)
				known++;
			if (known == count && count < LINKS_HOSTS)
				names[count++] = name;
		}
	links_init(links, names, count);
	free(names);
}

/* A row is for both directions, unless the reverse one has a row, too. Its delay is the round-trip
 * time. */
static void links_file_read_pairs(struct table *table, const size_t *column, struct links *links)
{
	bool *given; /* [hosts * hosts] */

	name_regions(table, column, links);
	given = xcalloc(links->hosts * links->hosts, sizeof(*given));
	for (size_t i = 1; i < table->count; i++) {
		const struct row *row = &table->rows[i];
		size_t a, b;

		if (row->count != table->rows[0].count || !row->cells[column[0]].text[0] ||
		    !row->cells[column[1]].text[0]) {
			problems_add(table->problems, links_file_place_of(table, row, 0),
				     "not two regions, a delay and a bandwidth");
			continue;
		}
		a = find_host(links, row->cells[column[0]].text);
		b = find_host(links, row->cells[column[1]].text);
		if (a == b || a == links->hosts || b == links->hosts) {
			problems_add(table->problems, links_file_place_of(table, row, column[1]),
				     "not another region, or more than %d", LINKS_HOSTS);
			continue;
		}
		if (given[a * links->hosts + b])
			problems_add(table->problems, links_file_place_of(table, row, 0),
				     "a second row from '%s' to '%s'; keep only one",
				     links->names[a], links->names[b]);
		given[a * links->hosts + b] = true;
		put_rtt_ms(links_pair(links, a, b),
			   links_file_read_number(table, row, column[2], 0));
		put_gbps(links_pair(links, a, b),
			 links_file_read_number(table, row, column[3], DBL_MIN));
		if (!given[b * links->hosts + a])
			*links_pair(links, b, a) = *links_pair(links, a, b);
	}
	free(given);
}

static int read_rtts(struct links *links, const char *path, struct problems *problems,
		     struct error *err)
{
	size_t column[PAIR_COLUMNS];
	struct problems found = { 0 };
	struct buf text = { 0 };
	struct table table;
	int status = decode_file(&text, path, FILE_BYTES, err);

	if (status < 0)
		return -1;
	table = table_read(buf_text(&text), path, &found);
	if (table.count == 0 || find_pair_columns(&table, column))
		problems_add(&found, (struct place){ .file = path },
			     "no matrix of round trips in milliseconds");
	else
		read_matrix(&table, links, put_rtt_ms, 0);
	table_release(&table);
	buf_release(&text);
	return problems_move(problems, &found, path, err);
}

/* Warns about missing pairs, such as those of a misspelled name. `rtts`: round trips, not rates. */
static void say_missing(const struct links *links, bool rtts, const char *path)
{
	size_t missing = 0, from = 0, to = 0;

	for (size_t i = 0; i < links->hosts * links->hosts; i++) {
		size_t a = i / links->hosts, b = i % links->hosts;
		const struct link_pair *pair = links_pair(links, a, b);

		if (a == b || !isnan(rtts ? pair->rtt_s : pair->bytes_per_s))
			continue;
		if (missing++ == 0) {
			from = a;
			to = b;
		}
	}
	if (missing)
		log_warn("%s: no %s from '%s' to '%s'; unknown in all: %zu of %zu", path,
			 rtts ? "round trip" : "rate", links->names[from], links->names[to],
			 missing, links->hosts * (links->hosts - 1));
}

static int read_table(struct links *out, const char *text, const char *path, const char *rtt_path,
		      struct problems *problems, struct error *err)
{
	struct problems found = { 0 };
	struct table table = table_read(text, path, &found);
	struct links links = { 0 };
	size_t column[PAIR_COLUMNS];
	bool pairs = table.count && find_pair_columns(&table, column);
	int status;

	if (pairs) {
		if (found.count == 0)
			links_file_read_pairs(&table, column, &links);
	} else if (table.count && table.rows[0].count > LINKS_HOSTS) {
		problems_add(&found, (struct place){ .file = path }, "more than %d hosts",
			     LINKS_HOSTS);
	} else if (table.count) {
		name_hosts(&table, &links);
		read_matrix(&table, &links, put_gbps, DBL_MIN);
	}
	if (links.hosts == 0 && found.count == 0)
		problems_add(&found, (struct place){ .file = path }, "no hosts in it");
	table_release(&table);
	status = problems_move(problems, &found, path, err);
	if (status == 0 && rtt_path && pairs)
		status = error_set(
			err, "'%s' already has round trips; '%s' is only for a matrix of rates",
			path, rtt_path);
	else if (status == 0 && rtt_path)
		status = read_rtts(&links, rtt_path, problems, err);
	if (status == 0)
		say_missing(&links, false, path);
	if (status == 0 && (pairs || rtt_path))
		say_missing(&links, true, pairs ? path : rtt_path);
	if (status == 0)
		*out = links;
	else
		links_release(&links);
	return status;
}

static int read_tree(struct links *out, struct links_script *script, const struct buf *text,
		     const char *path, struct problems *problems, struct error *err)
{
	struct topology topology;

	if (topology_read(&topology, text->data, text->length, path, problems, err) < 0)
		return -1;
	topology_links(&topology, out, script);
	topology_release(&topology);
	return 0;
}

/* First line that is neither blank nor a comment. */
static const char *first_line(const char *text)
{
	while (*text && (isspace((unsigned char)*text) || *text == '#'))
		text += *text == '#' ? strcspn(text, "\n") : 1;
	return text;
}

/* True if a separator comes before any ':', which YAML would have first. */
static bool is_table(const char *line)
{
	size_t cell = strcspn(line, ",;\t\n"), key = strcspn(line, ":\n");

	return line[cell] && line[cell] != '\n' &&
	       (key > cell || line[key] != ':' || !isspace((unsigned char)line[key + 1]));
}

int links_load(struct links *out, struct links_script *script, const char *path,
	       const char *rtt_path, struct problems *problems, struct error *err)
{
	struct buf text = { 0 };
	const char *line;
	int status = decode_file(&text, path, FILE_BYTES, err);

	if (script)
		*script = (struct links_script){ 0 };
	if (status < 0)
		return -1;
	line = first_line(buf_text(&text));
	if (is_table(line) && line[0] != '{') {
		status = read_table(out, text.data, path, rtt_path, problems, err);
	} else if (rtt_path) {
		status = error_set(err, "'%s' is only for a matrix of rates, and '%s' is none",
				   rtt_path, path);
	} else if (line[0] == '{') {
		status = links_parse(out, text.data, text.length, err);
		if (status < 0)
			error_prefix(err, "%s", path);
	} else {
		status = read_tree(out, script, &text, path, problems, err);
	}
	buf_release(&text);
	return status;
}

void links_script_release(struct links_script *script)
{
	free(script->events);
	free(script->slots);
	*script = (struct links_script){ 0 };
}
