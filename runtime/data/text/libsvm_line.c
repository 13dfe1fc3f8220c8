/* Lines of the sparse text format of libsvm and svmlight. */
#include "runtime/data/text/libsvm_line.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "runtime/data/text/numeral.h"

static bool is_blank(char c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

static char *word_end(char *at)
{
	while (*at && !is_blank(*at) && *at != '\n' && *at != '#')
		at++;
	return at;
}

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static char *read_value(char *at, float *out, struct error *err)
{
	double value;
	const char *parsed = numeral_short(at, &value);
	char *end = word_end(parsed ? at + (parsed - at) : at);

	if (end != parsed) {
		char kept = *end;
		int status;

		*end = '\0';
		status = units_real(&value, at, err);
		if (status == 0 && fabs(value) > FLT_MAX)
			status = error_set(err, "'%s' is too large for float32", at);
		*end = kept;
		if (status < 0)
			return NULL;
	}
	*out = (float)value;
	return end;
}

static void libsvm_add_value(struct libsvm_line *line, uint32_t index, float value)
{
	if (line->count == line->capacity) {
		line->capacity = line->capacity ? 2 * line->capacity : 1024;
		line->index = xrealloc(line->index, line->capacity, sizeof(*line->index));
		line->value = xrealloc(line->value, line->capacity, sizeof(*line->value));
	}
	line->index[line->count] = index;
	line->value[line->count++] = value;
}

/* Returns the end of the pair; `next` is the smallest valid index. */
static char *libsvm_read_pair(struct libsvm_line *line, char *at, uint64_t *next, struct error *err)
{
	size_t first = line->first;
	char *word = at;
	uint64_t index = 0;
	float value;

	while (is_digit(*at) && index <= LIBSVM_FEATURES)
		index = index * 10 + (uint64_t)(*at++ - '0');
	if (at == word || (*at != ':' && !is_digit(*at))) {
		error_set(err, "expected INDEX:VALUE, found '%.*s'", (int)(word_end(word) - word),
			  word);
		return NULL;
	}
	if (index < first || index - first >= LIBSVM_FEATURES) {
		line->zero_based = index < first;
		error_set(err, "feature index %.*s is out of range %zu..%zu%s",
			  (int)strcspn(word, ":"), word, first, LIBSVM_FEATURES - 1 + first,
			  line->zero_based
				  ? "; for zero-based files, train with data.first_index: 0"
				  : "");
		return NULL;
	}
	if (index < *next) {
		error_set(err,
			  "feature index %llu is out of order; indices must increase along a line",
			  (unsigned long long)index);
		return NULL;
	}
	*next = index + 1;
	at = read_value(at + 1, &value, err);
	if (at)
		libsvm_add_value(line, (uint32_t)(index - first), value);
	return at;
}

static char *libsvm_skip_blanks(char *at)
{
	while (is_blank(*at))
		at++;
	if (*at == '#')
		at += strcspn(at, "\n");
	return at;
}

/* Parses the line from `at` up to its newline. */
static int libsvm_read_sample(struct libsvm_line *line, char *at, struct error *err)
{
	uint64_t next = line->first;
	char *label_end = word_end(at), *pair = libsvm_skip_blanks(label_end);

	line->label = at;
	line->count = 0;
	line->zero_based = false;
	if (memchr(at, ':', (size_t)(label_end - at))) {
		if (!line->unlabelled)
			return error_set(err, "missing label before '%.*s'", (int)(label_end - at),
					 at);
		line->label = NULL;
		pair = at;
	}
	if (strncmp(pair, "qid:", 4) == 0)
		pair = libsvm_skip_blanks(word_end(pair));
	while (*pair && *pair != '\n') {
		pair = libsvm_read_pair(line, pair, &next, err);
		if (!pair)
			return -1;
		pair = libsvm_skip_blanks(pair);
	}
	line->columns = (size_t)(next - line->first);
	if (line->label)
		*label_end = '\0';
	return 0;
}

int libsvm_line_next(struct libsvm_line *line, char **at, struct error *err)
{
	while (*(*at = libsvm_skip_blanks(*at))) {
		char *start = *at, *end = strchr(start, '\n');

		*at = end ? end + 1 : start + strlen(start);
		line->number++;
		if (end != start)
			return libsvm_read_sample(line, start, err) < 0 ? -1 : 1;
	}
	return 0;
}

bool libsvm_line_truncate(struct libsvm_line *line, size_t columns)
{
	while (line->count && line->index[line->count - 1] >= columns)
		line->count--;
	return line->columns > columns;
}

void libsvm_line_release(struct libsvm_line *line)
{
	free(line->index);
	free(line->value);
	*line = (struct libsvm_line){ 0 };
}
