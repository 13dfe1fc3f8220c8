/* Splits text into words, with the regular expressions of a tokenizer.json or with GPT-2's. */
#include "runtime/data/text/pre_tokenizer.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <ctype.h>
#include <pcre2.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/unicode.h"
#include "lib/base/utf8.h"
#include "runtime/data/text/bpe.h"
#include "runtime/data/text/component.h"

/* Unicode's White_Space. PCRE2's \s also matches U+180E. */
#define SPACES "\\t-\\r\\x{85}\\p{Z}"

enum kind { LETTER, NUMBER, SPACE, OTHER };

struct splitter {
	const struct pre_tokenizer *pre;
	pre_tokenizer_visit *visit;
	void *arg;
	pcre2_match_data *match;
};

/* Files are written for Oniguruma. Returns true if PCRE2 may read the construct at `at`, which is
 * at least one character long, in another way. */
static bool is_ambiguous(const char *at, bool in_class)
{
	if (at[0] == '\\')
		return !at[1] || (isalnum((unsigned char)at[1]) && !strchr("sSpPdDrntfx", at[1]));
	if (in_class)
		return at[0] == '[' || (at[0] == '&' && at[1] == '&');
	if (at[0] == '(' && at[1] == '?')
		return !at[2] || !strchr(":=!", at[2 + (at[2] == 'i')]);
	if (at[0] == '{') /* {,n} and {n,m}+ */
		return at[1] == ',' ||
		       (isdigit((unsigned char)at[1]) &&
			strncmp(at + 1 + strspn(at + 1, "0123456789,"), "}+", 2) == 0);
	return at[0] == '^' || at[0] == '$' || (at[0] == '(' && at[1] == '*');
}

static int translate(const char *pattern, struct buf *out, struct error *err)
{
	bool in_class = false;

	for (const char *at = pattern; *at; at += *at == '\\' ? 2 : 1) {
		if (is_ambiguous(at, in_class))
			return component_refuse(err, "the Split pattern at '%.12s'", at);
		if (at[0] == '\\' && at[1] == 's')
			buf_addf(out, "%s", in_class ? SPACES : "[" SPACES "]");
		else if (at[0] == '\\' && at[1] == 'S' && !in_class)
			buf_addf(out, "%s", "[^" SPACES "]");
		else
			buf_add(out, at, *at == '\\' ? 2 : 1);
		in_class = *at == '[' || (in_class && *at != ']');
	}
	return 0;
}

static int add_split(struct pre_tokenizer *pre, const char *pattern, struct error *err)
{
	PCRE2_UCHAR reason[128];
	PCRE2_SIZE offset;
	pcre2_code *code;
	uint32_t empty;
	int status;

	if (pre->count == PRE_TOKENIZER_SPLITS)
		return component_refuse(err, "a Sequence of more than %zu splits", pre->count);
	code = pcre2_compile((PCRE2_SPTR)pattern, PCRE2_ZERO_TERMINATED, PCRE2_UTF | PCRE2_UCP,
			     &status, &offset, NULL);
	if (!code) {
		pcre2_get_error_message(status, reason, sizeof(reason));
		return component_refuse(err, "the Split pattern (%s)", (const char *)reason);
	}
	pre->splits[pre->count++] = code;
	pcre2_pattern_info(code, PCRE2_INFO_MATCHEMPTY, &empty);
	return empty ? component_refuse(err, "a Split pattern that matches the empty string") : 0;
}

static int read_split(struct pre_tokenizer *pre, const struct json *step, struct error *err)
{
	const char *pattern = json_get_text(json_get(step, "pattern"), "Regex");
	const char *string = json_get_text(json_get(step, "pattern"), "String");
	bool merges = json_has_text(step, "behavior", "MergedWithPrevious");
	SCOPED_BUF struct buf translated = { 0 };

	if (!pattern && !string)
		return component_refuse(err, "the pre-tokenizer 'Split' without a pattern");
	if (!merges && !json_has_text(step, "behavior", "Isolated"))
		return component_refuse(err, "the Split behavior '%s'",
					json_get_text_or(step, "behavior", ""));
	/* Isolated keeps both the matches and the text between them, so `invert` has no effect. */
	if (merges && json_get_bool(step, "invert", false))
		return component_refuse(err, "the Split option 'invert' with MergedWithPrevious");
	for (const char *at = string; at && *at; at++)
		buf_addf(&translated, "%s%c", strchr("\\^$.[|()?*+{", *at) ? "\\" : "", *at);
	if ((!string && translate(pattern, &translated, err) < 0) ||
	    add_split(pre, buf_text(&translated), err) < 0)
		return -1;
	pre->merges[pre->count - 1] = merges;
	return 0;
}

static int read_metaspace(struct pre_tokenizer *pre, const struct json *step, struct error *err)
{
	if (pre->count || json_get_bool(step, "split", true))
		return component_refuse(err, "the pre-tokenizer 'Metaspace' with splitting");
	if (!json_has_text(step, "replacement", BPE_SPACE))
		return component_refuse(err, "a Metaspace replacement other than U+2581");
	pre->metaspace = true;
	pre->prefix = json_has_text(step, "prepend_scheme", "never")   ? PRE_TOKENIZER_NEVER
		      : json_has_text(step, "prepend_scheme", "first") ? PRE_TOKENIZER_FIRST
								       : PRE_TOKENIZER_ALWAYS;
	return 0;
}

int pre_tokenizer_read_step(void *pre_tokenizer, const struct json *step, struct error *err)
{
	struct pre_tokenizer *pre = pre_tokenizer;
	const char *type = component_type(step);

	if (pre->byte_level || pre->metaspace)
		return component_refuse(err, "the pre-tokenizer '%s' after %s", type,
					pre->byte_level ? "ByteLevel" : "Metaspace");
	if (strcmp(type, "Split") == 0)
		return read_split(pre, step, err);
	if (strcmp(type, "Digits") == 0)
		return add_split(
			pre, json_get_bool(step, "individual_digits", false) ? "\\p{N}" : "\\p{N}+",
			err);
	if (strcmp(type, "Metaspace") == 0)
		return read_metaspace(pre, step, err);
	if (strcmp(type, "ByteLevel") != 0)
		return component_refuse(err, "the pre-tokenizer '%s'", type);
	if (json_get_bool(step, "add_prefix_space", false))
		return component_refuse(err, "the ByteLevel option 'add_prefix_space'");
	pre->byte_level = true;
	pre->gpt2 = json_get_bool(step, "use_regex", true);
	return 0;
}

static enum kind kind_at(const char *text, size_t left, size_t *step)
{
	enum unicode_class class;
	uint32_t code;

	*step = utf8_next((const unsigned char *)text, left, &code);
	if (*step == 0) {
		*step = 1;
		return OTHER;
	}
	if (unicode_is_space(code))
		return SPACE;
	class = unicode_class(code);
	return class == UNICODE_LETTER ? LETTER : class == UNICODE_NUMBER ? NUMBER : OTHER;
}

/* Returns the length of a run of characters of one kind, and the start of its last in *last. */
static size_t span(const char *text, size_t left, enum kind kind, size_t *last)
{
	size_t at = 0, step;

	for (*last = 0; at < left && kind_at(text + at, left - at, &step) == kind; at += step)
		*last = at;
	return at;
}

/* Returns the length of the next word by GPT-2's pattern. This avoids PCRE2, whose version of
 * Unicode varies, because stored runs depend on the result:
 * 's|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+ */
static size_t word_length(const char *text, size_t left)
{
	static const char *const ends[] = { "'s", "'t", "'re", "'ve", "'m", "'ll", "'d" };
	size_t last, length, step;

	for (size_t i = 0; i < ARRAY_SIZE(ends) && *text == '\''; i++)
		if (strlen(ends[i]) <= left && memcmp(text, ends[i], strlen(ends[i])) == 0)
			return strlen(ends[i]);
	length = span(text, left, SPACE, &last);
	if (length == left || last > 0)
		return length == left ? left : last;
	if (length > 0 && *text != ' ')
		return length;
	return length + span(text + length, left - length,
			     kind_at(text + length, left - length, &step), &last);
}

static void visit_words(const struct splitter *s, const char *text, size_t length)
{
	for (size_t at = 0, word; at < length; at += word) {
		word = s->pre->gpt2 ? word_length(text + at, length - at) : length;
		s->visit(s->arg, text + at, word);
	}
}

/* Applies the patterns from `level` on to valid UTF-8. Each match and each gap is split further. */
static int split_from(const struct splitter *s, size_t level, const char *text, size_t length,
		      struct error *err)
{
	if (level == s->pre->count) {
		visit_words(s, text, length);
		return 0;
	}
	for (size_t at = 0, end; at < length; at = end) {
		int status = pcre2_match(s->pre->splits[level], (PCRE2_SPTR)text, length, at,
					 PCRE2_NO_UTF_CHECK | PCRE2_NOTEMPTY, s->match, NULL);
		size_t start = status < 0 ? length : pcre2_get_ovector_pointer(s->match)[0];
		PCRE2_UCHAR reason[128];

		end = status < 0 ? length : pcre2_get_ovector_pointer(s->match)[1];
		if (status < 0 && status != PCRE2_ERROR_NOMATCH) {
			pcre2_get_error_message(status, reason, sizeof(reason));
			return error_set(err, "the tokenizer's pattern cannot split the text: %s",
					 (const char *)reason);
		}
		if (s->pre->merges[level])
			start = at;
		if (split_from(s, level + 1, text + at, start - at, err) < 0 ||
		    split_from(s, level + 1, text + start, end - start, err) < 0)
			return -1;
	}
	return 0;
}

static size_t valid_length(const char *text, size_t length)
{
	size_t at = 0, step;
	uint32_t code;

	while (at < length &&
	       (step = utf8_next((const unsigned char *)text + at, length - at, &code)))
		at += step;
	return at;
}

int pre_tokenizer_split(const struct pre_tokenizer *pre, const char *text, size_t length,
			pre_tokenizer_visit *visit, void *arg, struct error *err)
{
	struct splitter s = { .pre = pre, .visit = visit, .arg = arg };
	int status = 0;

	if (pre->count == 0)
		return split_from(&s, 0, text, length, err);
	s.match = pcre2_match_data_create(1, NULL);
	if (!s.match)
		return error_set(err, "cannot split the text: out of memory");
	/* PCRE2 needs valid UTF-8, so each invalid byte becomes a word. */
	for (size_t at = 0; status == 0 && at < length; at++) {
		size_t valid = valid_length(text + at, length - at);

		status = split_from(&s, 0, text + at, valid, err);
		at += valid;
		if (status == 0 && at < length)
			visit(arg, text + at, 1);
	}
	pcre2_match_data_free(s.match);
	return status;
}

void pre_tokenizer_release(struct pre_tokenizer *pre)
{
	for (size_t i = 0; i < pre->count; i++)
		pcre2_code_free(pre->splits[i]);
	*pre = (struct pre_tokenizer){ 0 };
}
