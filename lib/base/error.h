/* An error message, written by the function that detects the failure and passed up unchanged. */
#ifndef DSTRAIN_LIB_BASE_ERROR_H
#define DSTRAIN_LIB_BASE_ERROR_H

enum error_kind {
	ERROR_OWN,
	ERROR_PEER,	/* caused by another rank that is lost, silent or sent invalid data */
	ERROR_KILLED,	/* a program was killed externally; a retry may succeed */
	ERROR_DIVERGED, /* the loss or the weights are not finite: the state is not worth saving */
	ERROR_UNSENDABLE, /* like ERROR_PEER, but this rank cannot encode its non-finite values */
	ERROR_UNEVEN,	  /* like ERROR_PEER, but the other rank finished after fewer steps */
	ERROR_WRITE,	  /* a file could not be written; a retry may succeed */
};

struct error {
	char text[1024];
	enum error_kind kind;
};

/* An `err` argument for a call whose failure needs no message. It lasts until the end of the block
 * and is cleared at each use, so declare a variable instead for a loop over samples or values. */
#define IGNORE_ERROR (&(struct error){ .kind = ERROR_OWN })

/* Replaces the text. Always returns -1, so that a failing function can return it. */
int error_set(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Like error_set, with kind ERROR_DIVERGED. */
int error_diverged(struct error *err, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Like error_set, with kind ERROR_PEER. */
int error_peer(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Prepends a location and ": " to the message. Always returns -1. */
int error_prefix(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
