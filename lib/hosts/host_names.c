/* Lists of host names: "a,node[01-04,07]". */
#include "lib/hosts/host_names.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"

enum { RANGE_HOSTS = 10000 };

/* Expands "01-08" or "07", each number between the first bytes of `text` and `after`. */
static int expand_range(struct opt_texts *out, const char *text, size_t before, const char *range,
			const char *after, struct error *err)
{
	size_t digits = strspn(range, "0123456789");
	bool wide = range[digits] == '-';
	size_t more = wide ? strspn(range + digits + 1, "0123456789") : 0;
	SCOPED_FREE char *low = xstrndup(range, digits);
	SCOPED_FREE char *high = xstrndup(range + digits + wide, more);
	const char *end = range + digits + wide + more;
	uint64_t first = 0, last = 0;

	if (digits == 0 || (wide && more == 0) || (*end != ',' && *end != ']'))
		return error_set(
			err, "invalid host range in '%s'; expected a range such as [01-08]", text);
	if (units_count(&first, low, err) < 0 || units_count(&last, wide ? high : low, err) < 0)
		return -1;
	if (first > last || last - first >= RANGE_HOSTS)
		return error_set(err, "the host range in '%s' is empty or has more than %d hosts",
				 text, RANGE_HOSTS);
	for (uint64_t i = first; i <= last; i++)
		ARRAY_APPEND(out->values, out->count,
			     xasprintf("%.*s%0*llu%s", (int)before, text, (int)digits,
				       (unsigned long long)i, after));
	return 0;
}

int host_names_refuse(struct error *err)
{
	return error_set(err, "too many hosts; the limit is %d", HOST_NAMES_MOST);
}

int host_names_expand(struct opt_texts *out, const char *text, struct error *err)
{
	size_t before = strcspn(text, "[");
	const char *next = text + before, *end = strchr(next, ']');
	SCOPED(opt_texts_release) struct opt_texts ahead = { 0 };
	int status = 0;

	if (!*next || (before == 0 && strchr(text, ':') && end && !end[1])) {
		ARRAY_APPEND(out->values, out->count,
			     *next ? xstrndup(text + 1, strlen(text) - 2) : xstrdup(text));
		return 0;
	}
	if (!end)
		return error_set(
			err, "invalid host range in '%s'; expected a range such as [01-08]", text);
	while (status == 0 && next < end) {
		status = expand_range(&ahead, text, before, next + 1, end + 1, err);
		next += 1 + strcspn(next + 1, ",]");
		if (status == 0 && ahead.count > HOST_NAMES_MOST)
			status = host_names_refuse(err);
	}
	for (size_t i = 0; i < ahead.count && status == 0; i++) {
		status = host_names_expand(out, ahead.values[i], err);
		if (status == 0 && out->count > HOST_NAMES_MOST)
			status = host_names_refuse(err);
	}
	return status;
}

char *host_names_cut(char **next)
{
	static const char blanks[] = " \t\r\n";
	char *item = *next + strspn(*next, blanks), *end = item;
	bool inside = false;

	for (; *end && (inside || *end != ','); end++)
		inside = *end == '[' || (inside && *end != ']');
	*next = *end ? end + 1 : NULL;
	*end = '\0';
	while (end > item && strchr(blanks, end[-1]))
		*--end = '\0';
	return item;
}
