/* Capabilities of a terminal, its protection from control characters in untrusted text, and the
 * queues that keep a blocked terminal or pipe from stopping the program. */
#ifndef DSTRAIN_LIB_SYSTEM_TERMINAL_H
#define DSTRAIN_LIB_SYSTEM_TERMINAL_H

#include <stdbool.h>
#include <stddef.h>

enum terminal_color { COLOR_AUTO, COLOR_ALWAYS, COLOR_NEVER };

extern const char *const terminal_color_names[]; /* NULL-terminated, for --color */

/* Escape sequences for terminal_print_styled; empty where there is no colour. */
struct style {
	const char *bold, *red, *green, *yellow;
};

bool terminal_rewrites(int fd); /* true for a terminal that can erase a line */
size_t terminal_width(int fd);	/* columns; 80 if unknown */
/* COLOR_AUTO: a terminal that is not "dumb", and NO_COLOR is unset or empty. */
struct style terminal_style(int fd, enum terminal_color color);

/*
 * Replaces stderr, and stdout if it is a terminal, with streams that print '?' for control
 * characters other than tab and newline, and for invalid UTF-8. Call it once, before any output.
 */
void terminal_protect(void);
/* Writes the program's own escape sequences to STDOUT_FILENO or STDERR_FILENO, unmasked and in
 * order with the stream. `text` must not contain untrusted text. */
void terminal_write_trusted(int fd, const char *text);
/* Prints `text` on stdout in a style of struct style. */
void terminal_print_styled(const char *style, const char *text);

/* From now on, threads write stdout and stderr, and printing blocks only if megabytes are waiting.
 * No other thread may be printing, and the process must not fork without exec afterwards. */
void terminal_unblock(void);
/* In the order in which they are dropped when the reader falls behind. */
enum terminal_kind { TERMINAL_PROGRESS, TERMINAL_OUTPUT, TERMINAL_MESSAGE };
/* Returns false if `lines` must be dropped instead of printed; a warning counts them later, except
 * for progress. TERMINAL_OUTPUT first waits up to a second for a reader that is only slow. */
bool terminal_admits(int fd, enum terminal_kind kind, const char *lines);
void terminal_flush(void); /* waits up to a second for the queued output */
/* After terminal_unblock, passes all further output of both streams to `to`, which must not print.
 */
void terminal_redirect(void (*to)(const void *bytes, size_t length));
/* Waits until all output is written, or until a stop signal. Returns -1 if stdout is incomplete. */
int terminal_end(void);

#endif
