/* Maps label strings to class indices. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_LABEL_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_LABEL_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;

enum { LABEL_LOOKED = 100 }; /* labels that decide whether the classes are numbers */

struct label_rules {
	bool counted;	/* numeric labels are class indices from 0 */
	size_t classes; /* number of classes; 0: taken from the labels */
	bool as_text;	/* compare labels as strings; otherwise numbers compare as doubles */
	bool words;	/* the labels are known to be strings; otherwise this is detected */
	size_t samples; /* if `labels` omits repeats after the first LABEL_LOOKED; otherwise 0 */
};

enum label_kind {
	LABEL_COUNTED, /* class indices */
	LABEL_NUMBERS, /* integers, in ascending order */
	LABEL_WORDS,   /* strings, in byte order */
};

struct label_class {
	const char *text; /* first spelling seen, borrowed; NULL: the class has no sample */
	double value;	  /* 0 for strings */
	bool by_text;	  /* other spellings of the same value are separate classes */
};

/* The distinct labels of the training samples. */
struct label_classes {
	struct label_class *entries; /* [count] */
	size_t count;
	enum label_kind kind;
	bool as_text; /* from the rules */
};

/* Labels in the order of the samples. The strings are borrowed. */
struct label_list {
	char **texts;
	size_t count;
};

/* True if the string denotes a missing label. Stricter than numeral_missing: "none" and "-" are
 * classes. */
bool label_missing(const char *label);

/* True for a number that a double cannot preserve: it has leading zeros or over 15 digits. */
bool label_is_code(const char *label);
/* True for an integer in JSON syntax for which label_is_code is false. */
bool label_is_json_number(const char *label);

/* True if the classes of these labels are strings, not numbers. */
bool label_are_words(char *const *labels, size_t count, struct label_rules rules);
/* Finds the classes of the training labels. On failure *at is the index of the invalid label. */
int label_classes_find(struct label_classes *out, char *const *labels, size_t count,
		       struct label_rules rules, size_t *at, struct error *err);
/* Appends a warning to `notes` if the labels look mistaken. `where` names their column. */
void label_classes_note(const struct label_classes *classes, char *const *labels, size_t count,
			const char *where, struct buf *notes);
/* True if nearly every sample has its own label, which suggests a continuous target or IDs. */
bool label_classes_many(size_t classes, size_t samples);
int label_number(const struct label_classes *classes, const char *label, float *out,
		 struct error *err);
void label_classes_release(struct label_classes *classes);

#endif
