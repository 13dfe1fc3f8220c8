/* An error message, written by the function that detects the failure and passed up unchanged. The
 * text is only for the user: callers decide by the kind and the location. */
#ifndef DSTRAIN_LIB_BASE_ERROR_H
#define DSTRAIN_LIB_BASE_ERROR_H

#include <stddef.h>

enum error_kind {
	ERROR_OWN,
	ERROR_PEER,	/* caused by another rank that is lost, silent or sent invalid data */
	ERROR_KILLED,	/* a program was killed externally; a retry may succeed */
	ERROR_DIVERGED, /* the loss or the weights are not finite: the state is not worth saving */
	ERROR_UNSENDABLE,  /* like ERROR_PEER, but this rank cannot encode its non-finite values */
	ERROR_UNEVEN,	   /* like ERROR_PEER, but the other rank finished after fewer steps */
	ERROR_WRITE,	   /* a file could not be written; a retry may succeed */
	ERROR_DROPPED,	   /* the SSH server closed the connection before the login */
	ERROR_LOOPBACK,	   /* the hosts file selects an address that other hosts cannot reach */
	ERROR_GPU_FULL,	   /* a GPU is out of memory */
	ERROR_UNSUPPORTED, /* a pretrained model's architecture is not built in */
	ERROR_NO_PACKAGE,  /* a reader lacks its Python package */
	ERROR_NO_COLUMN,   /* a table lacks a column that the recipe or the model names */
	ERROR_NO_HEADER,   /* a table's first line may be data */
	ERROR_NO_VALUE,	   /* a cell is empty, and data.missing forbids that */
	ERROR_NOT_NUMBER,  /* a cell is neither a number nor a date */
	ERROR_CATEGORY,	   /* a numeric column has a word */
	ERROR_DECIMAL,	   /* a number's decimal separator is unexpected or ambiguous */
	ERROR_CLASS,	   /* a label is not one of the classes */
	ERROR_SHAPE,	   /* files differ in their samples' shape or dtype */
	ERROR_ROLES,	   /* the roles of a conversation's fields are unclear */
};

/* The location of invalid data. Unknown members are empty or 0. */
struct error_location {
	char file[1024];
	size_t line, sample; /* from 1 */
	char column[128];    /* its name */
};

struct error {
	char text[1024];
	enum error_kind kind;
	size_t reason; /* offset in `text` of the message without its prefixes */
	struct error_location at;
};

/* An `err` argument for a call whose failure needs no message. It lasts until the end of the block
 * and is cleared at each use, so declare a variable instead for a loop over samples or values. */
#define IGNORE_ERROR (&(struct error){ .kind = ERROR_OWN })

/* Replaces the error. All functions here return -1, so that a failing function can return it. */
int error_set(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Like error_set, with a kind other than ERROR_OWN. */
int error_as(struct error *err, enum error_kind kind, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Like error_set, with kind ERROR_PEER. */
int error_peer(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Like error_set, for a sentence about a file: "'PATH' is empty" from "is empty", or "'PATH': no
 * rows" from ": no rows". Records the file. */
int error_file(struct error *err, const char *path, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* The following functions amend an error, and keep its other members. */
int error_set_kind(struct error *err, enum error_kind kind);
int error_set_file(struct error *err, const char *path);
/* Prepends a location and ": " to the message. */
int error_prefix(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prepends "PATH:LINE: ", and records both. */
int error_prefix_line(struct error *err, const char *path, size_t line);
int error_append(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
