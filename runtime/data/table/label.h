/* Mapping of class labels, read as texts, to class numbers. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_LABEL_H
#define DSTRAIN_RUNTIME_DATA_TABLE_LABEL_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;

struct label_rules {
	bool counted;	/* numeric labels are class numbers from 0 */
	size_t classes; /* number of classes; 0: taken from the labels */
	bool as_text;	/* classes keep their text; otherwise numbers are compared as doubles */
	bool words;	/* the labels are known to be words; otherwise this is detected */
};

enum label_kind {
	LABEL_COUNTED, /* class numbers */
	LABEL_NUMBERS, /* whole numbers, in ascending order */
	LABEL_WORDS,   /* texts, in byte order */
};

struct label_class {
	const char *text; /* first spelling, borrowed; NULL: a class number without a sample */
	double value;	  /* 0 for words */
	bool by_text;	  /* other spellings of the value are other classes */
};

/* The distinct labels of the training samples. */
struct label_classes {
	struct label_class *entries; /* [count] */
	size_t count;
	enum label_kind kind;
	bool as_text; /* from the rules */
};

/* True if the text means a missing label. More texts mean a missing number: "none" and "-" are
 * classes. */
bool label_missing(const char *label);

/* True for a number that a double does not identify: it has leading zeros or over 15 digits. */
bool label_is_code(const char *label);
/* True for a whole number in JSON's syntax that is not a code. */
bool label_is_json_number(const char *label);

/* Finds the classes of the training labels. On failure *at is the index of the invalid label. */
int label_classes_find(struct label_classes *out, char *const *labels, size_t count,
		       struct label_rules rules, size_t *at, struct error *err);
/* Appends a line to `notes` about labels that may not mean what their author intended, or nothing.
 * `where` names their column. */
void label_classes_note(const struct label_classes *classes, char *const *labels, size_t count,
			const char *where, struct buf *notes);
/* True if nearly every sample has a distinct label, which suggests quantities or names. */
bool label_classes_many(size_t classes, size_t samples);
int label_number(const struct label_classes *classes, const char *label, float *out,
		 struct error *err);
void label_classes_release(struct label_classes *classes);

#endif
