/* Log messages on stderr, one line each. */
#ifndef DSTRAIN_LIB_SYSTEM_LOG_H
#define DSTRAIN_LIB_SYSTEM_LOG_H

#include <stddef.h>

enum log_level { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG };
enum log_repeat { LOG_ALWAYS, LOG_ONCE };

void log_level_set(enum log_level level); /* LOG_INFO at start */

void log_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_info(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_debug(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Logs each line of `lines`, which may be NULL, as a warning. LOG_ONCE omits those that this
 * command has shown, and is only for the main thread. */
void log_warn_lines(const char *lines, enum log_repeat repeat);
/* Makes later children omit them too, and the warnings in `log`, the log of an earlier child. */
void log_warned_export(const char *log);
/* Returns a line, wrapped at spaces if `fd` is a terminal. Caller frees. */
char *log_wrap(const char *text, int fd);
void log_print(const char *text); /* a finished message, wrapped */

/* Like log_info, for progress: not passed to log_also. */
void log_progress(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Like log_info, for a fact that the screen shows in another form: only passed to log_also. */
void log_record(const char *text);

/* Shows the progress of a long task that is `fraction` complete: as a bar on a terminal, otherwise
 * as an occasional line. An empty `text` ends the task. */
void log_status(double fraction, const char *text);
/* Makes log_status call `send` with a one-line report instead. Call it before the task starts. */
void log_status_redirect(void (*send)(void *arg, const char *report), void *arg);
/* Shows a report from another process, on `host` (may be NULL). One host is shown at a time. */
void log_status_relay(const char *host, const char *report, size_t length);

/* `also` is called with each line, without its newline, from any thread; NULL: none. */
void log_also(void (*also)(const char *text));

/* `clear` is called before each line, to remove a live status line from the terminal; NULL:
 * none. */
void log_before_line(void (*clear)(void));

#endif
