/* Loads data with the schema stored in a trained model. Classes, vocabulary and normalisation then
 * come from the model, and are not derived again from training files that may have changed. */
#ifndef DSTRAIN_RUNTIME_DATA_SCHEMA_STORED_H
#define DSTRAIN_RUNTIME_DATA_SCHEMA_STORED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/data/core/data.h"
#include "runtime/data/schema/label.h"

struct error;
struct json;
struct part;

/* True if the schema has the kind that the format uses: table, tokens or other samples. */
bool stored_fits(const struct part *format, const struct json *schema);
/* False for NULL, and for a table schema of an early release that does not list its columns. */
bool stored_is_complete(const struct json *schema);
/* Returns the first aspect in which two schemas encode data differently, such as "classes", or
 * NULL. Either may be NULL. */
const char *stored_difference(const struct json *a, const struct json *b);
/* Loads the training split, or only its metadata (count 0) if `without_train` is set. */
int stored_load_train(const struct part *format, uint64_t seed, struct dataset *out,
		      struct error *err);

const struct json *stored_classes(const struct json *schema); /* a list; NULL for regression */

/* Lists one label for each class of the schema; none for regression. */
void stored_labels_read(struct opt_texts *out, const struct json *schema);
/* Rebuilds the classes of the original training labels. `out` borrows the strings. */
int stored_labels_classes(const struct opt_texts *labels, struct label_rules rules,
			  struct label_classes *out, struct error *err);

/* Checks the shape and type of dense samples from `path`, and scales them and their regression
 * targets as the schema specifies. */
int stored_scale(const struct json *schema, const char *path, struct dataset *samples,
		 struct error *err);

#endif
