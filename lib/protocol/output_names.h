/* Recognises checkpoints, and their order, by the names of a program's files. */
#ifndef DSTRAIN_LIB_PROTOCOL_OUTPUT_NAMES_H
#define DSTRAIN_LIB_PROTOCOL_OUTPUT_NAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The number of a checkpoint, with offsets into a name such as "out/checkpoint-500/model.pt". */
struct output_number {
	uint64_t value;
	size_t parent; /* length of "out/" */
	size_t start;  /* of "500" */
	size_t end;    /* length of "out/checkpoint-500"; of the whole name for a numbered file */
	bool is_directory; /* the number is in the name of a directory */
	bool is_labelled;  /* it follows a word such as "checkpoint" or "step" */
	bool is_step;	   /* that word rules out a rank */
};

bool output_is_state(const char *name); /* a model file, or a likely part of a checkpoint */
bool output_is_loose(const char *name); /* a log, a picture, a sound or the like */
/* Takes the last labelled directory, or else a number in the name of the file. */
bool output_number_find(struct output_number *out, const char *name);
bool output_same_checkpoint(const char *one, const char *other); /* one directory and number */
/* True if the names differ at most in their numbers, as those of successive checkpoints do. */
bool output_same_series(const char *one, const char *other);
bool output_same_directory(const char *one, const char *other);

#endif
