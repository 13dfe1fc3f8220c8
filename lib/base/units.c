/* Parses and formats quantities such as "64MiB" and "2s". SI inside: bytes, seconds. */
#include "lib/base/units.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"

struct unit {
	const char *name;
	double factor;
};

static const struct unit byte_units[] = { { "", 1 },
					  { "B", 1 },
					  { "K", 1024 },
					  { "KiB", 1024 },
					  { "M", 1048576 },
					  { "MiB", 1048576 },
					  { "G", 1073741824 },
					  { "GiB", 1073741824 },
					  { "kB", 1e3 },
					  { "KB", 1e3 },
					  { "MB", 1e6 },
					  { "GB", 1e9 },
					  { "TB", 1e12 },
					  { "TiB", 1099511627776 },
					  { 0 } };
static const struct unit time_units[] = { { "", 1 },	  { "s", 1 },	  { "ms", 1e-3 },
					  { "us", 1e-6 }, { "m", 60 },	  { "min", 60 },
					  { "h", 3600 },  { "d", 86400 }, { 0 } };

int units_count(uint64_t *out, const char *text, struct error *err)
{
	char *end;
	unsigned long long value;

	errno = 0;
	value = strtoull(text, &end, 10);
	if (!isdigit((unsigned char)text[0]) || *end)
		return error_set(err, "'%s' is not a whole number", text);
	if (errno == ERANGE)
		return error_set(err, "'%s' is too large", text);
	*out = value;
	return 0;
}

/* Parses the number at the start of text; *rest is the text after it, without blanks. */
static int number(double *out, const char *text, const char **rest)
{
	char *end;

	if (!isdigit((unsigned char)text[0]) && !strchr("+-.", text[0]))
		return -1;
	*out = strtod(text, &end);
	if (end == text || !isfinite(*out))
		return -1;
	while (*end == ' ')
		end++;
	*rest = end;
	return 0;
}

int units_real(double *out, const char *text, struct error *err)
{
	const char *rest;
	double value;

	if (number(&value, text, &rest) < 0 || *rest)
		return error_set(err, "'%s' is not a finite number", text);
	*out = value;
	return 0;
}

static int with_unit(double *out, const char *text, const struct unit *units, const char *what,
		     struct error *err)
{
	const char *rest;
	double value;

	if (number(&value, text, &rest) < 0 || value < 0)
		return error_set(err, "'%s' is not %s", text, what);
	for (const struct unit *unit = units; unit->name; unit++) {
		if (strcmp(rest, unit->name) != 0)
			continue;
		*out = value * unit->factor;
		return isfinite(*out) ? 0 : error_set(err, "'%s' is too large", text);
	}
	return error_set(err, "'%s' is not %s", text, what);
}

int units_bytes(uint64_t *out, const char *text, struct error *err)
{
	double bytes;

	if (with_unit(&bytes, text, byte_units, "a size such as 4096 or 64MiB", err) < 0)
		return -1;
	if (bytes >= 9e18)
		return error_set(err, "'%s' is too large", text);
	*out = (uint64_t)bytes;
	return 0;
}

int units_seconds(double *out, const char *text, struct error *err)
{
	return with_unit(out, text, time_units, "a duration such as 2s or 5m", err);
}

struct units_text units_format(const char *format, ...)
{
	struct units_text out;
	va_list args;

	va_start(args, format);
	vsnprintf(out.text, sizeof(out.text), format, args);
	va_end(args);
	return out;
}

/* Formats a number in the first unit with a value below `step`, or the last; `names` ends with
 * NULL. */
static struct units_text units_show(double number, double step, const char *const *names)
{
	bool whole = number < step;

	for (; number >= step && names[1]; names++)
		number /= step;
	return units_format(whole ? "%.0f%s" : "%.1f%s", number, *names);
}

struct units_text units_show_bytes(double bytes)
{
	static const char *const names[] = { " B", " KiB", " MiB", " GiB", " TiB", NULL };

	return units_show(bytes, 1024, names);
}

struct units_text units_show_count(double count)
{
	static const char *const names[] = { "", " k", " M", " G", " T", " P", NULL };

	return units_show(count, 1000, names);
}

struct units_text units_show_rate(double bytes_per_s)
{
	static const char *const names[] = { " B/s", " kB/s", " MB/s", " GB/s", NULL };

	return units_show(bytes_per_s, 1000, names);
}

struct units_text units_show_bits(double bytes_per_s)
{
	static const char *const names[] = { "bit/s", "kbit/s", "Mbit/s", "Gbit/s", "Tbit/s" };
	double bits = bytes_per_s * 8;
	size_t i = 0;

	for (; bits >= 999.5 && i < 4; i++)
		bits /= 1000;
	return units_format("%.3g %s", bits, names[i]);
}

struct units_text units_show_loss(double loss)
{
	if (loss != 0 && fabs(loss) < 0.01)
		return units_format("%#.3g", loss);
	return units_format(fabs(loss) < 1e5 ? "%.4f" : "%.3e", loss);
}

struct units_text units_show_seconds(double seconds)
{
	unsigned long whole = (unsigned long)(seconds + 0.5);

	if (seconds < 60)
		return units_format("%.1fs", seconds);
	if (whole < 3600)
		return units_format("%lum%02lus", whole / 60, whole % 60);
	return units_format("%luh%02lum", whole / 3600, whole / 60 % 60);
}

struct units_text units_show_step(double seconds)
{
	if (seconds < 0.9995)
		return units_format("%.3g ms", seconds * 1e3);
	return units_format(seconds < 999.5 ? "%.3g s" : "%.0f s", seconds);
}
