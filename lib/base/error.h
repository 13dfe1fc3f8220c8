/* One error text, written by the function that knows the reason and passed up unchanged. */
#ifndef DSTRAIN_LIB_BASE_ERROR_H
#define DSTRAIN_LIB_BASE_ERROR_H

enum error_kind {
	ERROR_OWN,
	ERROR_PEER, /* another rank is lost, silent or sends invalid data: not this rank's fault */
	ERROR_KILLED,	/* something outside killed a program: it may work at the next attempt */
	ERROR_DIVERGED, /* the loss or the weights are not finite: the state is not worth saving */
};

struct error {
	char text[1024];
	enum error_kind kind;
};

/* Replaces the text. Always returns -1, so that a failing function can return it. */
int error_set(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* The same, of kind ERROR_DIVERGED. */
int error_diverged(struct error *err, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* The same, of kind ERROR_PEER. */
int error_peer(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Prefixes the text with its place and ": ". Always returns -1. */
int error_prefix(struct error *err, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
