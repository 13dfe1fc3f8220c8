/* Reads links from files, and detects their format. */
#include "lib/links/links_file.h"

#include <ctype.h>
#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/links/links_csv.h"
#include "lib/links/topology.h"
#include "lib/stream/decode.h"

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

/* A YAML mapping may also start with a brace, but JSON quotes its keys. */
static bool is_json(const char *line)
{
	return line[0] == '{' && !isalpha((unsigned char)*first_line(line + 1));
}

static int load_any(struct links *out, struct links_script *script, const char *path,
		    const char *rtt_path, bool classes, struct problems *problems,
		    struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	SCOPED(topology_release) struct topology topology = { 0 };
	const char *line;
	int status = decode_file(&text, path, LINKS_FILE_BYTES, err);

	if (script)
		*script = (struct links_script){ 0 };
	if (status < 0)
		return -1;
	line = first_line(buf_text(&text));
	if (is_table(line) && line[0] != '{') {
		status = links_csv_read(out, text.data, path, rtt_path, problems, err);
		if (script)
			script->table = true;
		return status;
	}
	if (rtt_path)
		return error_set(err,
				 "the round-trip times in '%s' require a bandwidth matrix, but "
				 "'%s' has another format",
				 rtt_path, path);
	if (is_json(line))
		return links_parse(out, text.data, text.length, err) < 0
			       ? error_prefix(err, "%s", path)
			       : 0;
	if (topology_read(&topology, &text, path, classes, problems, err) < 0)
		return -1;
	topology_links(&topology, out, script);
	return 0;
}

int links_load(struct links *out, struct links_script *script, const char *path,
	       const char *rtt_path, struct problems *problems, struct error *err)
{
	return load_any(out, script, path, rtt_path, false, problems, err);
}

int links_load_classes(struct links *out, struct links_script *script, const char *path,
		       const char *rtt_path, struct problems *problems, struct error *err)
{
	return load_any(out, script, path, rtt_path, true, problems, err);
}

/* True if exactly the cells on one side of the diagonal are known. */
static bool is_triangular(const struct links *links)
{
	bool upper = links->hosts > 2 && !isnan(links_pair(links, 0, 1)->bytes_per_s);

	for (size_t a = 0; a < links->hosts; a++)
		for (size_t b = 0; b < links->hosts; b++)
			if (a != b &&
			    !isnan(links_pair(links, a, b)->bytes_per_s) != (upper == (a < b)))
				return false;
	return links->hosts > 2;
}

int links_check_rated(const struct links *links, struct error *err)
{
	if (links->hosts < 2 || is_triangular(links))
		return 0;
	for (size_t host = 0; host < links->hosts; host++) {
		bool to = false, from = false;

		for (size_t other = 0; other < links->hosts; other++) {
			to = to || !isnan(links_pair(links, other, host)->bytes_per_s);
			from = from || !isnan(links_pair(links, host, other)->bytes_per_s);
		}
		if (!to || !from)
			return error_set(err,
					 "no bandwidth is given for any link %s host '%s'; add the "
					 "values, or remove the host",
					 to ? "from" : "to", links->names[host]);
	}
	return 0;
}
