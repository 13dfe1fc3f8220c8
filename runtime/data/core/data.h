/* In-memory datasets, data formats, and sharding of samples across ranks. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_DATA_H
#define DSTRAIN_RUNTIME_DATA_CORE_DATA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "lib/config/registry.h"
#include "runtime/model/batch.h"

struct cache_file;
struct cache_writer;
struct error;
struct json;
struct mapped;
struct pooled;
struct problems;
struct rows_source;
struct settings;
struct tokenizer;

/* Contiguous samples of one file, at a constant stride. */
struct piece {
	const uint8_t *start; /* first sample */
	size_t first;	      /* index of the first sample in the dataset */
};

/* Sparse matrix in CSR form: row i has the values from start[i] to start[i + 1]. */
struct sparse_rows {
	size_t *start; /* [count + 1] */
	uint32_t *index;
	float *value;
};

/*
 * Samples of one shape, in one of four representations:
 * - bytes, in `pieces`: value = byte * scale[c] + shift[c], where c is the first dimension;
 * - floats [count][shape], scaled in the same way if `scale` is set;
 * - sparse rows: the shape is the number of columns;
 * - tokens, in `pieces`: the shape is the context length, and the targets are the next tokens.
 *   If `masked` is set, each piece is one sample of its own length; see chat_record.h.
 * All pointers are owned, except that pieces point into `files`, as do floats if there are files.
 */
struct dataset {
	size_t count;
	struct shape shape; /* shape of one sample */
	struct piece *pieces;
	size_t piece_count;
	uint32_t *rows;	      /* [count] index of each sample in pieces or floats; NULL: in order */
	size_t stride;	      /* bytes between the samples of a piece */
	size_t token_width;   /* 1, 2 or 4 bytes, little-endian; 0: no tokens */
	bool masked;	      /* some tokens are not trained on: their targets are -1 */
	float *scale, *shift; /* [channels]; NULL: no scaling */
	float *floats;
	struct sparse_rows sparse;
	float *targets; /* [count][labels] class indices or regression targets; NULL for tokens */
	size_t labels;	/* targets per sample */
	size_t classes; /* 0: regression */
	/* Regression targets are stored as (value - shift) / scale; scale 0: unchanged. */
	double target_shift, target_scale;
	size_t vocabulary;	     /* vocabulary size; 0: the features are not tokens */
	char **words;		     /* [vocabulary], owned: text of each token; NULL: unknown */
	struct tokenizer *tokenizer; /* owned; NULL: tokenise by longest match in `words` */
	struct mapped *files;
	size_t file_count;
	bool image;  /* from dataset_image_map: samples, rows and targets point into the mapped file
		      */
	char *notes; /* warnings about the data, one per line; NULL: none */
	struct json *schema; /* maps features to columns; set only by describe; may be NULL */
	const struct pooled *pooled; /* borrowed; set if other hosts hold further samples */
	size_t min_count;	     /* smaller counts of samples must not be sent to other ranks */
};

/* The splits of a dataset. The test split may be empty (count 0). */
enum data_part { DATA_TRAIN, DATA_TEST };

enum data_task { TASK_CLASSIFY, TASK_REGRESS };
extern const char *const data_tasks[]; /* NULL-terminated */

/* Option row for a format whose params struct has an enum data_task as the int `field`. */
/* clang-format off */
#define TASK_OPTION(params, field) \
	{ "task", OPT_CHOICE, offsetof(struct params, field), "classify", \
	  "classification or regression", .choices = data_tasks }
/* clang-format on */

/* A member of a format's params, at data_format.stored_offset; see schema/stored.h. */
struct stored_schema {
	const struct json *schema; /* borrowed; NULL: derive it from the training files */
	bool without_train;	   /* the training files must not be read: see stored_load_train */
	bool agreed; /* hosts agreed on the schema, so a test label must be one of its classes */
};

struct data_format {
	struct entry entry;
	/* Reads one split and validates every record; errors name the file and the record or line.
	 * A missing test split has count 0. `seed` is for synthetic data. Callers use dataset_load,
	 * which zeroes `out`, and releases it after a failure; so does dataset_describe. */
	int (*load)(const void *params, enum data_part part, uint64_t seed, struct dataset *out,
		    struct error *err);
	/*
	 * Replaces `load` in a `parsed` format that streams: reads both splits in one pass. A split
	 * is NULL if it is not needed. Each array is allocated, or is in a mapped spool of
	 * `writer`; those in its output are not copied. The caller releases the splits, also after
	 * a failure.
	 */
	int (*convert)(const void *params, uint64_t seed, struct cache_writer *writer,
		       struct dataset *train, struct dataset *test, struct error *err);
	/*
	 * Optional, for formats where it is much cheaper than load: reads only the metadata of the
	 * training split (count, shape, labels, classes, vocabulary; stride for bytes). Also reads
	 * the targets if they are stored separately from the samples.
	 */
	int (*describe)(const void *params, struct dataset *out, struct error *err);
	/* Optional, for dstrain init: like describe for either split, but converts nothing and
	 * checks only a sample of large files. */
	int (*preview)(const void *params, enum data_part part, struct dataset *out,
		       struct error *err);
	/* Optional: reads the metadata from the stored schema, in place of schema_describe. */
	int (*describe_stored)(const void *params, struct dataset *out, struct error *err);
	/* Optional, for data.where: hosts. Returns the aggregates of a host's training split, with
	 * its "samples" and otherwise only what statistics.h allows. Errors may quote rows. */
	int (*summarise)(const void *params, uint64_t seed, size_t least, struct json **out,
			 struct error *err);
	/* Returns the schema of the pooled data, given an object with each host's summary. */
	int (*agree)(const void *params, const struct json *summaries, struct json **out,
		     struct error *err);
	/*
	 * Optional, for inputs that are converted on the starting machine. Opens the cache file
	 * that hosts receive in place of `path`, or sets *out to NULL if they need `path` itself.
	 * The format must read either one. The caller closes *out.
	 */
	int (*prepare)(const void *params, const char *path, struct cache_file **out,
		       struct error *err);
	/*
	 * Optional, if `prepare` may give another result later. `store` saves the prepared file for
	 * `path` in a directory of the run, unless it is there already. After `use_store`, the
	 * format reads the files in that directory in place of their sources.
	 */
	int (*store)(const void *params, const char *path, const struct cache_file *prepared,
		     const char *directory, struct error *err);
	void (*use_store)(void *params, const char *directory);
	bool folders;	      /* a folder is one input, not a list of shards */
	size_t stored_offset; /* offset of the struct stored_schema in the params; 0: none */
	const struct rows_source *rows; /* reader of inference inputs; NULL: unsupported */
	bool parsed;	   /* loading is expensive, so the result is cached and shared */
	bool standardises; /* the option `standardise` applies to floats as well as bytes */
};

extern const struct registry data_formats;

/* Returns the member of the format's params; NULL for scripts and for formats that read no files.
 */
struct stored_schema *stored_of(const struct part *format);
/* Calls use_store, if there is a format and it has one. */
void data_use_store(const struct part *format, const char *directory);
double dataset_bytes(const struct dataset *dataset); /* size of the samples, in memory or mapped */
/* Factor that converts squared errors of scaled targets to the label's unit. */
double dataset_loss_scale(const struct dataset *dataset);
/* Baseline loss of always predicting the mean of `train`, in the label's unit; NAN for
 * classification. */
double dataset_mean_loss(const struct dataset *train, const struct dataset *test);
/* Variance of the regression targets, in the label's unit; NAN for classification or fewer than two
 * samples. */
double dataset_label_variance(const struct dataset *train, const struct dataset *test);
/* Appends a line to dataset->notes. */
void dataset_note(struct dataset *dataset, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
void dataset_release(struct dataset *dataset);
/* Adds a file of samples and takes ownership of *file. `start` points to sample `first` within it.
 */
void dataset_add_file(struct dataset *dataset, const struct mapped *file, const uint8_t *start,
		      size_t first);
/* Releases the pages that validation touched; see mapped_forget. */
void dataset_forget(const struct dataset *dataset);
/* Address of a sample of bytes or tokens. */
const uint8_t *dataset_sample(const struct dataset *dataset, size_t sample);
const float *dataset_floats(const struct dataset *dataset, size_t sample);
/* Copies samples index[0..batch->count) to batch->x and batch->targets, which must be large enough.
 * Sparse samples are not copied: batch->rows points to them. */
void dataset_gather(const struct dataset *dataset, const uint32_t *index, struct batch *batch);

/* Split of samples across ranks: `shard: iid | by_label | {classes: 5} | {dirichlet: 0.3}`.
 * SHARD_HOSTS is implied by data.where: hosts. */
enum shard_kind { SHARD_IID, SHARD_BY_LABEL, SHARD_CLASSES, SHARD_DIRICHLET, SHARD_HOSTS };

struct shard_params {
	int kind;
	int shuffle;	/* enum shuffle */
	size_t classes; /* classes per rank */
	double alpha;	/* parameter of the Dirichlet distribution */
};

/* Returns true if the samples are divided by their labels. */
static inline bool shard_splits_labels(const struct shard_params *params)
{
	return params->kind == SHARD_BY_LABEL || params->kind == SHARD_CLASSES ||
	       params->kind == SHARD_DIRICHLET;
}

/* Reads "data.shard" and "data.shuffle". */
void shard_read(struct settings *given, struct shard_params *params, struct settings *resolved,
		struct problems *problems);

/*
 * Creates the sampler of one rank. With iid, step s of an epoch uses the same `batch` samples of
 * one shuffled order for any world size, and rank r takes the r-th slice of them
 * (lib/base/slice.h). The other kinds give each rank a fixed partition, from which it draws
 * batch/world samples per step. The last batch of an epoch may be smaller. It is split in the same
 * proportions, so a rank may get no samples.
 */
struct shard;

struct shard *shard_new(const struct shard_params *params, const struct dataset *dataset,
			size_t batch, int rank, int world, uint64_t seed);
/* Drops the last, incomplete batch of each epoch. Call before the first step. */
void shard_drop_last(struct shard *shard);
/* Number of steps in an epoch. */
size_t shard_steps(size_t samples, size_t batch, bool drop_last);
size_t shard_steps_per_epoch(const struct shard *shard); /* the same on all ranks; at least 1 */
/* Returns the partition size of each rank, [world], or NULL if all ranks draw from all samples. */
const size_t *shard_sizes(const struct shard *shard);
/*
 * Returns this rank's sample indices for a step, counted from the start of training. *first is the
 * position of index[0] in the global batch, and *total is the global batch size. The result is
 * valid until the next call.
 */
const uint32_t *shard_step(struct shard *shard, size_t step, size_t *count, size_t *first,
			   size_t *total);
/* Returns the *count samples that this rank keeps for a whole run, out of *total on all ranks.
 * With iid, sample i belongs to rank i % world. The caller frees the array. */
uint32_t *shard_fixed(const struct shard *shard, size_t *count, size_t *total);
size_t shard_most(const struct shard *shard); /* upper bound of *count */
/* Override this rank's slice of the batch: shard_reserve sets its maximum length, then shard_share
 * sets its start and length before the first step. */
void shard_reserve(struct shard *shard, size_t most);
void shard_share(struct shard *shard, size_t first, size_t count);
void shard_free(struct shard *shard); /* may be NULL */

#endif
