/* Parses tables of rates and round trips: matrices, or one row for each pair of hosts. */
#include "lib/links/links_csv.h"

#include <ctype.h>
#include <float.h>
#include <math.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/suggest.h"
#include "lib/base/units.h"
#include "lib/config/setting.h"
#include "lib/links/link_unit.h"
#include "lib/links/links.h"
#include "lib/links/sheet.h"
#include "lib/stream/decode.h"
#include "lib/system/log.h"

/* Units of a matrix that states none. */
static const struct {
	const char *values, *name;
	double factor;
} default_units[] = { [LINK_RATE] = { "rates", "Gbit/s", 1e9 / 8 },
		      [LINK_TIME] = { "round-trip times", "ms", 1e-3 } };

enum { PAIR_A, PAIR_B, PAIR_DELAY, PAIR_BANDWIDTH, PAIR_COLUMNS };

static const char *const pair_header[] = { "region_a", "region_b", "delay_ms", "bandwidth_gbps" };

/* Other names of the columns. A unit may follow them. */
static const char *const pair_stems[PAIR_COLUMNS][8] = {
	[PAIR_A] = { "from", "source", "src", "sender", "client", "host_a", "site_a" },
	[PAIR_B] = { "to", "destination", "dst", "receiver", "server", "host_b", "site_b" },
	[PAIR_DELAY] = { "delay", "rtt", "latency", "ping" },
	[PAIR_BANDWIDTH] = { "bandwidth", "rate", "throughput", "bitrate", "speed", "bw" },
};

/* Meaning of the numbers in a column. */
struct scale {
	enum link_quantity quantity;
	double factor; /* of numbers without a unit; 0: they are an error */
};

static const char *cell_text(const struct sheet_row *row, size_t column)
{
	return column < row->count ? row->cells[column].text : "";
}

/* Looks for a number such as "1,5" or "0,125", whose comma cannot separate thousands. */
static void find_decimal_comma(struct sheet *sheet, size_t column)
{
	for (size_t i = 1; i < sheet->count; i++) {
		const char *text = cell_text(&sheet->rows[i], column);
		size_t whole = strspn(text, "0123456789");
		size_t fraction = text[whole] == ',' ? strspn(text + whole + 1, "0123456789") : 0;

		if (fraction && (fraction != 3 || whole == 0 || whole > 3 || text[0] == '0'))
			sheet->decimal_comma = true;
	}
}

/* Returns bytes per second or seconds; NAN for an empty cell, or after reporting. A unit in the
 * cell overrides that of the column. */
static double read_quantity(struct sheet *sheet, const struct sheet_row *row, size_t cell,
			    struct scale scale)
{
	const char *text = row->cells[cell].text, *unit = text + strspn(text, "0123456789.,+-eE");
	SCOPED_FREE char *digits = xstrndup(text, (size_t)(unit - text));
	struct location place = sheet_location(sheet, row, cell);
	double value = NAN, least = scale.quantity == LINK_RATE ? DBL_MIN : 0;
	struct error err;
	char *comma = strchr(digits, ',');
	int found;

	if (text[0] == '\0')
		return NAN;
	if (sheet->decimal_comma ? strchr(digits, '.') : comma) {
		problems_add(sheet->problems, place,
			     "'%s' may have a thousands separator; remove it, or write all values "
			     "with decimal points",
			     text);
		return NAN;
	}
	if (comma)
		*comma = '.';
	found = units_real(&value, digits, &err) == 0 && value >= least;
	if (found && unit[0])
		found = link_unit_parse(&scale.factor, unit, scale.quantity, &err);
	if (found > 0 && scale.factor != 0 && isfinite(value * scale.factor))
		return value * scale.factor;
	if (found < 0)
		problems_add(sheet->problems, place, "%s", err.text);
	else if (found && scale.factor == 0)
		problems_add(sheet->problems, place,
			     "'%s' has no unit; add one, such as %s, to the value or to the header",
			     text, default_units[scale.quantity].name);
	else
		problems_add(sheet->problems, place, "'%s' is not a positive number", text);
	return NAN;
}

static void put_quantity(struct link_pair *pair, enum link_quantity quantity, double value)
{
	if (quantity == LINK_RATE)
		pair->bytes_per_s = value;
	else
		pair->rtt_s = pair->rtt_min_s = value;
}

/* Returns the unit that titles and comments state, which must agree with `factor`, if that is not
 * 0. */
static double unit_of_notes(struct sheet *sheet, enum link_quantity quantity, double factor)
{
	struct error err;

	for (size_t i = 0; i < sheet->note_count; i++)
		if (link_unit_find(&factor, sheet->notes[i].text, quantity, &err) < 0)
			problems_add(sheet->problems,
				     (struct location){ sheet->path, sheet->notes[i].line, 1 },
				     "%s", err.text);
	return factor;
}

/* Reads the unit in the corner cell. Refuses a corner such as "packets/s" or "100 Mbit/s", and
 * that of a matrix of the other quantity. */
static double unit_of_corner(struct sheet *sheet, enum link_quantity quantity)
{
	const char *text = sheet->rows[0].cells[0].text, *slash = strrchr(text, '/');
	struct location place = sheet_location(sheet, &sheet->rows[0], 0);
	double factor = 0, other = 0;
	struct error err;

	if (link_unit_find(&factor, text, quantity, &err) < 0)
		problems_add(sheet->problems, place, "%s", err.text);
	else if (factor == 0 &&
		 (link_unit_find(&other, text, quantity == LINK_RATE ? LINK_TIME : LINK_RATE,
				 &err) < 0 ||
		  other != 0 || (slash && link_unit_parse(&other, slash + 1, LINK_TIME, &err) > 0)))
		problems_add(sheet->problems, place, "'%s' is not a unit of %s, such as %s", text,
			     default_units[quantity].values, default_units[quantity].name);
	return factor;
}

/* Removes a unit in brackets from the end of a host name, and returns it; 0: there is none. */
static double cut_unit(struct sheet *sheet, const struct sheet_row *row, size_t cell,
		       enum link_quantity quantity)
{
	char *name = row->cells[cell].text, *bracket = name + strcspn(name, "([");
	double factor = 0;
	struct error err;

	/* "Ohio (US)" is a name, not microseconds. */
	if (link_unit_find(&factor, bracket, quantity, &err) < 0)
		problems_add(sheet->problems, sheet_location(sheet, row, cell), "%s", err.text);
	while (factor != 0 && bracket > name && bracket[-1] == ' ')
		bracket--;
	if (factor != 0)
		*bracket = '\0';
	return factor;
}

static bool has_bare_number(const struct sheet *sheet, size_t column)
{
	for (size_t i = 1; i < sheet->count; i++) {
		const char *text = cell_text(&sheet->rows[i], column);

		if (strpbrk(text, "0123456789") && !text[strspn(text, "0123456789.,+-eE")])
			return true;
	}
	return false;
}

static bool has_cell_with_unit(const struct sheet *sheet)
{
	for (size_t i = 1; i < sheet->count; i++)
		for (size_t j = 1; j < sheet->rows[i].count; j++) {
			const char *text = sheet->rows[i].cells[j].text;

			if (isdigit((unsigned char)text[0]) && strpbrk(text, "bBsS"))
				return true;
		}
	return false;
}

/* Returns the unit of each column of a matrix, and strips it from the names. The default applies
 * only if the file states no unit anywhere. Caller frees. */
static double *matrix_units(struct sheet *sheet, enum link_quantity quantity)
{
	const struct sheet_row *header = &sheet->rows[0];
	double *factors = xcalloc(header->count, sizeof(*factors));
	double common = unit_of_notes(sheet, quantity, unit_of_corner(sheet, quantity));
	bool stated = common != 0 || has_cell_with_unit(sheet), bare = false;

	for (size_t j = 1; j < header->count; j++) {
		double own = cut_unit(sheet, header, j, quantity);

		factors[j] = own != 0 ? own : common;
		stated = stated || own != 0;
		bare = bare || has_bare_number(sheet, j);
	}
	if (!stated && bare && sheet->problems->count == 0)
		log_info("%s: no unit given; reading %s in %s (to use another unit, write it in "
			 "the top-left cell)",
			 sheet->path, default_units[quantity].values, default_units[quantity].name);
	for (size_t j = 1; !stated && j < header->count; j++)
		factors[j] = default_units[quantity].factor;
	return factors;
}

/* Like links_find, but ignores case. */
static size_t find_host(const struct links *links, const char *name)
{
	size_t host = 0;

	while (host < links->hosts && strcasecmp(links->names[host], name) != 0)
		host++;
	return host;
}

/* Takes the names of the hosts from the first line of a matrix. */
static void name_hosts(struct sheet *sheet, struct links *links)
{
	const struct sheet_row *header = &sheet->rows[0];
	SCOPED_FREE const char **names = xcalloc(header->count, sizeof(*names));

	for (size_t j = 1; j < header->count; j++)
		names[j - 1] = header->cells[j].text;
	links_init(links, names, header->count - 1);
	for (size_t j = 0; j < links->hosts; j++)
		if (!links->names[j][0] || find_host(links, links->names[j]) != j)
			problems_add(sheet->problems, sheet_location(sheet, header, j + 1),
				     "host name '%s' is empty or appears twice in the header",
				     links->names[j]);
	for (size_t i = 1; i < sheet->count; i++)
		if (find_host(links, sheet->rows[i].cells[0].text) == links->hosts)
			problems_add(sheet->problems, sheet_location(sheet, &sheet->rows[i], 0),
				     "host '%s' has a row, but no column in the header",
				     sheet->rows[i].cells[0].text);
}

/* Rows send, columns receive. A matrix of rates names the hosts; in one of round trips, other names
 * are skipped. */
static void read_matrix(struct sheet *sheet, struct links *links, enum link_quantity quantity)
{
	const struct sheet_row *header = &sheet->rows[0];
	SCOPED_FREE size_t *columns = xcalloc(header->count, sizeof(*columns));
	SCOPED_FREE double *factors = matrix_units(sheet, quantity);

	if (quantity == LINK_RATE)
		name_hosts(sheet, links);
	for (size_t j = 1; j < header->count; j++) {
		columns[j] = find_host(links, header->cells[j].text);
		find_decimal_comma(sheet, j);
	}
	for (size_t i = 1; i < sheet->count; i++) {
		const struct sheet_row *row = &sheet->rows[i];
		size_t from = find_host(links, row->cells[0].text);

		if (row->count != header->count)
			problems_add(sheet->problems, sheet_location(sheet, row, row->count - 1),
				     "the row has %zu cells, but the header has %zu", row->count,
				     header->count);
		for (size_t j = 1; row->count == header->count && j < row->count; j++) {
			struct scale scale = { quantity, factors[j] };
			/* The diagonal often holds a placeholder, such as 0, "-" or "inf". */
			bool diagonal = strcasecmp(row->cells[0].text, header->cells[j].text) == 0;
			double value = diagonal ? NAN : read_quantity(sheet, row, j, scale);

			if (from < links->hosts && columns[j] < links->hosts && !diagonal)
				put_quantity(links_pair(links, from, columns[j]), quantity, value);
		}
	}
}

/* The text after the name of a pair column in `heading`; NULL: it is another column. */
static const char *pair_unit(const char *heading, size_t which)
{
	double factor;

	for (const char *const *stem = pair_stems[which]; *stem; stem++) {
		const char *rest = heading + strnlen(heading, strlen(*stem));

		if (strncasecmp(heading, *stem, strlen(*stem)) == 0 &&
		    (!rest[0] || link_unit_parse(&factor, rest, LINK_TIME, IGNORE_ERROR) != 0))
			return rest;
	}
	return NULL;
}

/* Prefers the documented name. Returns header->count if the column is missing. */
static size_t find_pair_column(const struct sheet_row *header, size_t which)
{
	size_t column = 0;

	for (size_t i = 0; i < header->count; i++)
		if (suggest_same(header->cells[i].text, pair_header[which]))
			return i;
	while (column < header->count && !pair_unit(header->cells[column].text, which))
		column++;
	return column;
}

static struct scale pair_scale(struct sheet *sheet, const size_t *column, size_t which)
{
	const struct sheet_row *header = &sheet->rows[0];
	struct scale scale = { which == PAIR_DELAY ? LINK_TIME : LINK_RATE, 0 };
	struct error err;

	if (link_unit_parse(&scale.factor, pair_unit(header->cells[column[which]].text, which),
			    scale.quantity, &err) < 0)
		problems_add(sheet->problems, sheet_location(sheet, header, column[which]), "%s",
			     err.text);
	scale.factor = unit_of_notes(sheet, scale.quantity, scale.factor);
	find_decimal_comma(sheet, column[which]);
	return scale;
}

/* True if the header names the host of the first row, as that of a matrix does. */
static bool names_first_host(const struct sheet *sheet)
{
	for (size_t j = 1; sheet->count > 1 && j < sheet->rows[0].count; j++)
		if (strcasecmp(sheet->rows[0].cells[j].text, sheet->rows[1].cells[0].text) == 0)
			return true;
	return false;
}

/* Finds the columns of a table of pairs, and reports missing ones; the delay is optional. Returns
 * false for a matrix. */
static bool find_pair_columns(const struct sheet *sheet, size_t column[PAIR_COLUMNS])
{
	const struct sheet_row *header = &sheet->rows[0];
	size_t found = 0;
	bool pairs;

	for (size_t i = 0; i < PAIR_COLUMNS; i++) {
		column[i] = find_pair_column(header, i);
		found += column[i] < header->count;
	}
	pairs = (found > 2 ||
		 (column[PAIR_BANDWIDTH] > 1 && column[PAIR_BANDWIDTH] < header->count)) &&
		!names_first_host(sheet);
	for (size_t i = 0; pairs && i < PAIR_COLUMNS; i++)
		if (column[i] == header->count && i != PAIR_DELAY)
			problems_add(sheet->problems, sheet_location(sheet, header, 0),
				     "missing column '%s'", pair_header[i]);
	return pairs;
}

/* Takes the names of the hosts in the order of their first rows. */
static void name_regions(const struct sheet *sheet, const size_t *column, struct links *links)
{
	SCOPED_FREE const char **names = xcalloc(2 * sheet->count, sizeof(*names));
	size_t count = 0;

	for (size_t i = 1; i < sheet->count; i++)
		for (size_t side = 0; side < 2 && column[side] < sheet->rows[i].count; side++) {
			const char *name = sheet->rows[i].cells[column[side]].text;
			size_t known = 0;

			while (known < count && strcasecmp(names[known], name) != 0)
				known++;
			if (known == count && count < LINKS_HOSTS)
				names[count++] = name;
		}
	links_init(links, names, count);
}

/* A row is for both directions, unless the reverse one has a row, too. Its delay is the round-trip
 * time. */
static void links_csv_read_pairs(struct sheet *sheet, const size_t *column, struct links *links)
{
	bool delays = column[PAIR_DELAY] < sheet->rows[0].count;
	struct scale delay = delays ? pair_scale(sheet, column, PAIR_DELAY) : (struct scale){ 0 };
	struct scale bandwidth = pair_scale(sheet, column, PAIR_BANDWIDTH);
	SCOPED_FREE bool *given = NULL; /* [hosts * hosts] */

	if (sheet->problems->count)
		return;
	name_regions(sheet, column, links);
	given = xcalloc(links->hosts * links->hosts, sizeof(*given));
	for (size_t i = 1; i < sheet->count; i++) {
		const struct sheet_row *row = &sheet->rows[i];
		size_t a, b;

		if (row->count != sheet->rows[0].count || !row->cells[column[PAIR_A]].text[0] ||
		    !row->cells[column[PAIR_B]].text[0]) {
			problems_add(sheet->problems, sheet_location(sheet, row, 0),
				     "expected %zu cells, including the names of two hosts",
				     sheet->rows[0].count);
			continue;
		}
		a = find_host(links, row->cells[column[PAIR_A]].text);
		b = find_host(links, row->cells[column[PAIR_B]].text);
		if (a == links->hosts || b == links->hosts)
			problems_add(sheet->problems, sheet_location(sheet, row, column[PAIR_B]),
				     "more than %d hosts", LINKS_HOSTS);
		if (a == b || a == links->hosts || b == links->hosts)
			continue;
		if (given[a * links->hosts + b])
			problems_add(sheet->problems, sheet_location(sheet, row, 0),
				     "duplicate row from '%s' to '%s'; keep only one",
				     links->names[a], links->names[b]);
		given[a * links->hosts + b] = true;
		if (delays)
			put_quantity(links_pair(links, a, b), LINK_TIME,
				     read_quantity(sheet, row, column[PAIR_DELAY], delay));
		put_quantity(links_pair(links, a, b), LINK_RATE,
			     read_quantity(sheet, row, column[PAIR_BANDWIDTH], bandwidth));
		if (!given[b * links->hosts + a])
			*links_pair(links, b, a) = *links_pair(links, a, b);
	}
}

static int read_rtts(struct links *links, const char *path, struct problems *problems,
		     struct error *err)
{
	size_t column[PAIR_COLUMNS];
	struct problems found = { 0 };
	SCOPED_BUF struct buf text = { 0 };
	SCOPED(sheet_release) struct sheet sheet = { 0 };
	int status = decode_file(&text, path, LINKS_FILE_BYTES, err);

	if (status < 0)
		return -1;
	sheet = sheet_read(buf_text(&text), path, &found);
	if (sheet.count == 0 || find_pair_columns(&sheet, column))
		problems_add(&found, (struct location){ .file = path },
			     "not a matrix of round-trip times");
	else
		read_matrix(&sheet, links, LINK_TIME);
	return problems_move(problems, &found, path, err);
}

/* Warns about missing pairs, such as those of a misspelled name. `rtts`: round trips, not rates. */
static void warn_missing(const struct links *links, bool rtts, const char *path)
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
		log_warn("%s: missing %s from '%s' to '%s' (%zu of %zu values are missing)", path,
			 rtts ? "round-trip time" : "rate", links->names[from], links->names[to],
			 missing, links->hosts * (links->hosts - 1));
}

int links_csv_read(struct links *out, const char *text, const char *path, const char *rtt_path,
		   struct problems *problems, struct error *err)
{
	struct problems found = { 0 };
	SCOPED(sheet_release) struct sheet sheet = sheet_read(text, path, &found);
	struct links links = { 0 };
	size_t column[PAIR_COLUMNS];
	bool pairs = sheet.count && find_pair_columns(&sheet, column);
	bool delays = pairs && column[PAIR_DELAY] < sheet.rows[0].count;
	int status;

	if (pairs) {
		if (found.count == 0)
			links_csv_read_pairs(&sheet, column, &links);
	} else if (sheet.count && sheet.rows[0].count > LINKS_HOSTS) {
		problems_add(&found, (struct location){ .file = path }, "more than %d hosts",
			     LINKS_HOSTS);
	} else if (sheet.count) {
		read_matrix(&sheet, &links, LINK_RATE);
	}
	if (links.hosts == 0 && found.count == 0)
		problems_add(&found, (struct location){ .file = path }, "the file lists no hosts");
	status = problems_move(problems, &found, path, err);
	if (status == 0 && rtt_path && delays)
		status = error_set(
			err,
			"'%s' already contains round-trip times, so '%s' cannot be used with it; a "
			"separate file of round-trip times requires a bandwidth matrix",
			path, rtt_path);
	else if (status == 0 && rtt_path)
		status = read_rtts(&links, rtt_path, problems, err);
	if (status == 0)
		warn_missing(&links, false, path);
	if (status == 0 && (delays || rtt_path))
		warn_missing(&links, true, delays ? path : rtt_path);
	if (status == 0)
		*out = links;
	else
		links_release(&links);
	return status;
}
