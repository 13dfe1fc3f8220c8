/* A recipe that `dstrain init` is writing: YAML text with explanatory comments. */
#ifndef DSTRAIN_CMD_INIT_DRAFT_H
#define DSTRAIN_CMD_INIT_DRAFT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"

struct dataset;
struct error;
struct job_load;
struct json;
struct profile;
struct signature;

/* Reasons for using a file or folder for evaluation, and for not using it. */
#define DRAFT_TEST	 "held out because it is named as test data"
#define DRAFT_VALIDATION "held out because it is named as validation data"
#define DRAFT_NO_SPLIT	 "its name does not say which split it is"
#define DRAFT_TEST_UNUSED                                                                       \
	"the validation data is used during training; for the test score, pass it to `dstrain " \
	"eval RUN --data`"

struct draft {
	const char *path;      /* data file; borrowed */
	const char **operands; /* [operand_count] `path` and any further ones; borrowed */
	size_t operand_count;
	const char *label;	     /* value of --label, borrowed; NULL: detect the label */
	const char *recipe;	     /* file to write; borrowed */
	const struct opt_texts *set; /* values of --set; borrowed */
	struct settings given;	     /* the same, by key */
	bool absolute; /* write absolute paths, because the recipe is in another directory */
	bool force;    /* overwrite existing files */
	bool alone;    /* ignore test files next to the data file */

	const char *format;	 /* name of the data format */
	char *test;		 /* test file; NULL: none found */
	const char *test_reason; /* NULL: it was found next to the training file */
	bool untested;		 /* there are no test samples, and none are held out */
	struct buf classes;	 /* the first class names, if they are those of folders */
	/* The files of a folder, a pattern or several operands. `path` is then the first. */
	struct opt_texts shards, test_shards;
	char *target;	    /* label column as written in the recipe, or NULL */
	const char *reason; /* why that column was chosen */
	/* Owned metadata of the training data, if a sample gives it; NULL: read the data. */
	struct dataset *estimate;
	struct buf data, rest;	 /* lines of the `data` section and of the later sections */
	struct buf notes;	 /* warnings for the user, one per line */
	struct json *omitted;	 /* array of the columns that are left out; may be NULL */
	struct json *candidates; /* array of other likely labels, as in a recipe; may be NULL */
	struct buf columns;	 /* summary of the columns of a table, for the user */
	bool lines;		 /* any subset of the file's lines is a valid file */
	double rows;		 /* of a table, in all its files; 0: not a table */
	double scale; /* size of the data relative to the sample that was read; 0: not sampled */

	/* For --model. */
	struct opt_texts fields; /* that hold the text of documents */
	struct buf unused;	 /* the fields of conversations that are not read */
	char *script; /* folder of the script that the recipe runs; NULL: built-in model */
	char *script_reason;
	bool script_is_new;
};

struct draft_schedule {
	size_t batch, epochs, steps;
	const char *rate;
};

enum chat_layout {
	LAYOUT_MESSAGES,    /* or fields that become messages */
	LAYOUT_COMPLETIONS, /* prompts and completions, to which a template may be applied */
	LAYOUT_RENDERED,    /* the same, after a template was applied */
	LAYOUT_PAIRS,	    /* a preferred and a rejected answer */
};

enum { HEAD_BYTES = 1 << 16 };
enum { FEWEST_HELD_OUT = 40 }; /* for --model: with fewer records, all are trained on */

/* The start of a data file, decompressed. */
struct head {
	const char *path;
	const struct signature *signature;
	uint8_t bytes[HEAD_BYTES + 1]; /* followed by a NUL */
	size_t length;
};

/* A replacement in a file's name that gives the name of a related file. */
struct swap {
	const char *from, *to; /* from "": insert before the extension */
};

/* Appends a line, followed by an aligned comment unless `comment` is NULL. */
void draft_add(struct buf *out, const char *comment, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Returns a path as a YAML value for the recipe. Caller frees. */
char *draft_path(const struct draft *draft, const char *path);
/* Adds a key whose value is a path to the `data` section. */
void draft_add_path(struct draft *draft, const char *key, const char *path, const char *comment);

/* Returns the length of a file name without its extension, such as ".csv" or ".csv.gz". */
size_t draft_stem(const char *name);
/* Detects the data format and writes the `data` section. */
int draft_data(struct draft *draft, struct error *err);
/* Reads the training split, or a sample of it, into *train, and checks the test file. Sets
 * draft->alone if only the test file is at fault. */
int draft_read_samples(struct draft *draft, struct dataset *train, struct error *err);
/* Chooses a model and hyperparameters for the dataset and writes their sections. */
void draft_training(struct draft *draft, const struct dataset *train);
/* Writes all sections of a recipe that fine-tunes `model` with LoRA, and describes the samples. */
int draft_pretrained(struct draft *draft, const char *model, struct dataset *train,
		     struct error *err);
struct draft_schedule draft_schedule(size_t samples, bool tested); /* for LoRA */
/* Replaces the sections with those that run a script, writes its folder, and counts the samples. */
int draft_script(struct draft *draft, const char *model, bool pairs, struct dataset *samples,
		 struct error *err);
void draft_script_remove(const struct draft *draft); /* the files that draft_script wrote */
int draft_chats_layout(const struct draft *draft, enum chat_layout *out, struct error *err);
/* Writes `user` and `assistant`, if the records are not lists of messages. */
int draft_chats_roles(struct draft *draft, struct error *err);
/* Appends the conversations of a file as JSON Lines in the layout of Transformers. */
int draft_chats_convert(struct draft *draft, const char *path, struct buf *lines,
			struct error *err);
/* Returns the whole recipe for the run `name`, with `about` as its first comment. Caller frees. */
char *draft_text(const struct draft *draft, const char *name, const char *about);
void draft_release(struct draft *draft);

/* Must be called first. Fails if an assignment is malformed. */
int draft_read_flags(struct draft *draft, const struct opt_texts *set, struct error *err);
/* Returns the (first) value that --set gives a key, or NULL. */
const char *draft_given(const struct draft *draft, const char *key);
struct opt_texts draft_given_list(const struct draft *draft, const char *key); /* borrowed */
/* Tells draft_override to skip a key, because the draft already includes its value. */
void draft_take(struct draft *draft, const char *key);
/* Applies --set to *text, the result of draft_text, which it may replace. */
int draft_override(const struct draft *draft, char **text, struct error *err);
/* Loads the `data` section so far, with --set, as a job. Release `load` even after failure. */
int draft_load(const struct draft *draft, struct job_load *load, struct error *err);
int draft_problem(const struct job_load *load, struct error *err); /* fails with the first one */

/* The following three return NULL if there is no such file. Caller frees. */
char *draft_find_sibling(const char *path, const struct swap *swaps, size_t count);
char *draft_find_test(const struct draft *draft, const char *path);
/* Prefers the file given with --label. */
char *draft_find_labels(const struct draft *draft, const struct swap *swaps, size_t count);
void draft_add_test_share(struct draft *draft, const char *share);
/* Writes `test` if there is a test file, and otherwise `test_share`. */
void draft_add_test(struct draft *draft, const char *share);
void draft_add_files(struct draft *draft, const char *share); /* `train`, then as above */
/* Writes `train` and `test` for formats that keep samples and labels in separate files. */
int draft_add_pairs(struct draft *draft, const struct swap *swaps, size_t count,
		    const char *const key[2], struct error *err);

/* Sets draft->shards and draft->test_shards, unless the operand is a single file. */
int draft_shards(struct draft *draft, struct error *err);
/* Fails if the shards are short texts in one subfolder per class. */
int draft_refuse_text_classes(const struct draft *draft, struct error *err);
/* The next three return strings that the caller frees. */
/* Like draft_path, but draft->path and draft->test stand for all their shards. */
char *draft_shards_value(const struct draft *draft, const char *path);
char *draft_shards_test(const struct draft *draft); /* a name for the test shards, or NULL */
char *draft_shards_first(const char *name);	    /* the first file of a folder or pattern */
/* Like draft_add_pairs, for shards. */
int draft_shards_add_pairs(struct draft *draft, const struct swap *swaps, size_t count,
			   const char *const key[2], struct error *err);
/* Returns the path after which to name the run. Caller frees. */
char *draft_shards_stem(const char *const *operands, size_t count);

/* Writes the `data` section and returns 1 if the path is a folder of images; otherwise 0 or -1. */
int draft_images(struct draft *draft, struct error *err);

bool draft_is_npy(const struct head *head); /* also true for a .npz file */
int draft_write_npy(struct draft *draft, struct error *err);

int draft_read_head(struct head *head, const char *path, struct error *err);

bool draft_is_tokens(const struct head *head);
int draft_write_tokens(struct draft *draft, struct error *err);

/* Chooses between the formats "jsonl" and "text" for JSON Lines. Fails for chat records. */
int draft_jsonl_format(const struct draft *draft, const char **format, struct error *err);
/* True if the file has records with a text, and nothing that could be an answer to it. */
bool draft_jsonl_has_documents(const char *path);
/* Writes `fields` for a language model, if the file is JSON Lines, and sets draft->fields.
 * `remedy` says how to predict a field instead. */
void draft_jsonl_fields(struct draft *draft, const char *remedy);

/* True if the file is recognisably prose or source code. */
bool draft_is_text(const struct head *head);
int draft_write_text(struct draft *draft, struct error *err);
/* Turns omitted columns of unique strings into text, unless they seem to be identifiers. Call it
 * once the label is chosen. */
void draft_find_texts(struct profile *profile);
/* Writes the keys that set how the text columns are split and counted. */
void draft_add_text_keys(struct draft *draft, const struct profile *profile);

/* Writes the CSV keys of the `data` section: label, task and column types. */
int draft_table(struct draft *draft, struct error *err);
/* Fills draft->omitted. `group` is the column of data.group, if it is less than the width. */
void draft_list_omitted(struct draft *draft, const struct profile *profile, size_t group);
/* Fills draft->columns, with `group` as above. */
void draft_show_columns(struct draft *draft, const struct profile *profile, size_t group);
/* Fails because all columns except the label are omitted, and lists them. */
int draft_refuse_omitted(const struct draft *draft, const struct profile *profile,
			 struct error *err);
/* Warns about markers of missing values, leaks of the label, and dates in a random split. */
void draft_note_columns(struct draft *draft, const struct profile *profile);

#endif
