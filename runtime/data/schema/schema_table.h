/*
 * The schema of a table: its columns, and all else that maps a row to the inputs of a model.
 * Training learns it, the model file stores it as JSON (dstrain-model(5)), and cells_encode applies
 * it. The inputs are the numeric columns, then a one-hot feature for each category of each
 * categorical column, then a count for each word of the text columns.
 */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_SCHEMA_TABLE_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_SCHEMA_TABLE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"
#include "runtime/data/schema/column.h"
#include "runtime/data/text/vocabulary.h"

struct error;
struct json;

enum { SCHEMA_LONGEST_NGRAM = 16 };

/* The separators of a file. Zeroed: unknown. */
struct table_dialect {
	char delimiter; /* '\0' before data.version 4, and for other syntaxes */
	enum decimal decimal;
	bool confirmed; /* the first numbers show a decimal separator */
	bool thousands; /* with decimal points: numbers may have commas between thousands */
};

/* A number x becomes (x - shift) / scale. */
struct scaling {
	double shift, scale;
	double missing; /* replaces a missing x; NAN: none */
};

/* Zeroed is valid, and has no columns. */
struct schema_table {
	const char *path;	/* borrowed; the source of the columns, for messages */
	bool of_model;		/* that source is a stored schema, not a table */
	struct column *columns; /* [width + unplaced] those of the training file, in its order */
	size_t width;
	size_t unplaced; /* columns without a position: early releases stored only their names */
	size_t numbers, words; /* count of numeric columns, and of categorical and text columns */
	struct column **features; /* [feature_count] the numeric, categorical, then text columns */
	size_t feature_count;
	struct column *label;
	struct table_dialect dialect;
	struct opt_texts na_values;

	bool standardises;
	bool ignores_constants;	 /* while learning: columns that do not vary get a fixed input */
	struct scaling *scaling; /* [numbers] */
	struct vocabulary *categories;	  /* [words]; empty for text columns */
	bool *constant;			  /* [words] every value stands for the only category */
	struct folded_categories *folded; /* [words]; NULL: letter case must match */
	struct vocabulary texts;	  /* shared by all text columns */
	size_t ngrams;	 /* characters in the longest n-gram of `texts`; 0: they are words */
	bool normalises; /* the counts of `texts`, as for data.normalise */

	struct json *classes;		   /* from schema_classes; NULL: regression */
	struct vocabulary spellings;	   /* of the classes, if the schema was read */
	double target_shift, target_scale; /* for regression; scale 0: unscaled */
};

/* Gives a zeroed schema copies of columns[width]. Numbers stay unscaled, and
 * the vocabularies are empty. */
void schema_table_init(struct schema_table *schema, const char *path, const struct column *columns,
		       size_t width);
void schema_table_set_na(struct schema_table *schema,
			 const struct opt_texts *na_values); /* copies */
/* Sets the scaling of a numeric column, according to `standardises`. `imputes`: the mean replaces
 * missing values. */
void schema_table_learn_number(struct schema_table *schema, size_t slot, double mean,
			       double deviation, bool imputes);
/* Call it after schema_table_learn_number. Encodes the column as 0 and returns true if `spread`,
 * the distance between its training values, is only a rounding error. */
bool schema_table_zero_constant(struct schema_table *schema, size_t slot, double spread);
/* Marks the columns that have one category in all `rows` training rows. */
void schema_table_mark_constants(struct schema_table *schema, size_t rows);
/* Sets the vocabularies from counted[words + 1]: the categories of each column, then the words of
 * all texts, with their counts in the training split. Keeps the `most_words` most frequent words
 * of those that occur at least `min_frequency` times. */
void schema_table_learn_words(struct schema_table *schema, const struct vocabulary *counted,
			      size_t most_words, size_t min_frequency);
size_t schema_table_inputs(const struct schema_table *schema); /* their number */
/* Lets an unseen category stand for the only known one that differs just in letter case. Call it
 * once the vocabularies are complete. */
void schema_table_ignore_case(struct schema_table *schema);
/* Returns the ID of a category in a word column, or VOCABULARY_NONE. */
uint32_t schema_table_category(const struct schema_table *schema, size_t slot, const char *text);

/*
 * Returns the stored form; caller frees. "label" has the column and either its "classes" in order
 * or the "shift" and "scale" of regression targets. "inputs" has one entry per feature: its column
 * and either the "word" that it counts, or its scaling and the value imputed if "missing". Unnamed
 * columns are identified by their 1-based number.
 */
struct json *schema_table_json(const struct schema_table *schema);
/* Parses the stored form. `texts` is data.text, which supplies the text columns if the JSON lacks
 * them. Release `out` even after failure. */
int schema_table_read(struct schema_table *out, const struct json *json,
		      const struct opt_texts *texts, bool needs_inputs, struct error *err);
/* For a schema that was read: true if `text` is a known class, or a number for regression. */
bool schema_table_has_label(const struct schema_table *schema, const char *text);
void schema_table_release(struct schema_table *schema);

#endif
