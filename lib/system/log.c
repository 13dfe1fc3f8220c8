/* Log messages on stderr, one line each. */
#include "lib/system/log.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/mask.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/system/clock.h"
#include "lib/system/terminal.h"

#define WARNED	     "DSTRAIN_WARNED" /* the warnings that a sweep has shown */
#define WARNED_BYTES (1 << 16)	      /* later ones may be repeated */

enum { BAR_LEAST = 8, BAR_MOST = 24, STATUS_BYTES = 512, STATUS_LINE_S = 10, STATUS_TURN_S = 1 };

static enum log_level shown = LOG_INFO;
static void (*clear_line)(void);
static void (*also_to)(const char *text);
static void (*status_to)(void *arg, const char *report);
static void *status_arg;
static atomic_bool bar_visible;
static struct buf warned; /* lines that LOG_ONCE omits */

static void erase_bar(void)
{
	if (atomic_exchange(&bar_visible, false))
		terminal_write_trusted(STDERR_FILENO, "\r\033[K");
}

void log_level_set(enum log_level level)
{
	shown = level;
}

void log_before_line(void (*clear)(void))
{
	clear_line = clear;
}

void log_also(void (*also)(const char *text))
{
	also_to = also;
}

/* Length of the first word, or of what must stay on one line to be copied: a text in backquotes, a
 * flag with its value, a percentage, or a command or crontab entry after a colon. */
static size_t unbroken(const char *text, bool follows_colon)
{
	size_t length = strcspn(text, " `");
	const char *closing = text[length] == '`' ? strchr(text + length + 1, '`') : NULL;

	if (follows_colon && strncmp(text, "dstrain ", strlen("dstrain ")) == 0)
		length = strcspn(text, ";[(") - 1;
	else if (follows_colon && text[0] == '@')
		length = strlen(text);
	else if (closing)
		length = (size_t)(closing - text);
	else if (strncmp(text, "--set ", strlen("--set ")) == 0 ||
		 strncmp(text + length, " %", 2) == 0)
		length++;
	return length + strcspn(text + length, " ");
}

/* Counts bytes, which are never fewer than columns. */
char *log_wrap(const char *text, int fd)
{
	size_t width = isatty(fd) && !strchr(text, '\n') ? terminal_width(fd) : SIZE_MAX;
	SCOPED_BUF struct buf out = { 0 };

	for (size_t at = 0, start = 0, length; text[at]; at += length) {
		size_t gap = strspn(text + at, " "), column = out.length - start;

		length = unbroken(text + at + gap, at > 0 && text[at - 1] == ':');
		if (column + gap + length > width && at > strlen("dstrain: warning:")) {
			start = out.length + 1;
			buf_addf(&out, "\n  ");
			at += gap;
		} else {
			length += gap;
		}
		buf_add(&out, text + at, length);
	}
	return xstrdup(buf_text(&out));
}

void log_print(const char *text)
{
	SCOPED_FREE char *wrapped = log_wrap(text, STDERR_FILENO);

	fprintf(stderr, "%s\n", wrapped); /* one call, so that threads do not mix lines */
}

static void __attribute__((format(printf, 4, 0)))
line(enum log_level level, const char *word, enum terminal_kind kind, const char *format,
     va_list args)
{
	static const char cut[] = "... (truncated)"; /* a syntax error in a suggested command */
	char text[2048];
	int used;

	if (level > shown)
		return;
	used = snprintf(text, sizeof(text), "dstrain: %s", word);
	used += vsnprintf(text + used, sizeof(text) - (size_t)used, format, args);
	if (used >= (int)sizeof(text))
		memcpy(text + sizeof(text) - sizeof(cut), cut, sizeof(cut));
	mask_text(text);
	if (level == LOG_ERROR || terminal_admits(STDERR_FILENO, kind, text)) {
		if (clear_line)
			clear_line();
		erase_bar();
		log_print(text);
	}
	if (also_to && kind != TERMINAL_PROGRESS)
		also_to(text);
}

#define LOG_FUNCTION(name, level, word, kind)          \
	void name(const char *format, ...)             \
	{                                              \
		va_list args;                          \
                                                       \
		va_start(args, format);                \
		line(level, word, kind, format, args); \
		va_end(args);                          \
	}

LOG_FUNCTION(log_error, LOG_ERROR, "error: ", TERMINAL_MESSAGE)
LOG_FUNCTION(log_warn, LOG_WARN, "warning: ", TERMINAL_MESSAGE)
LOG_FUNCTION(log_info, LOG_INFO, "", TERMINAL_MESSAGE)
LOG_FUNCTION(log_debug, LOG_DEBUG, "debug: ", TERMINAL_OUTPUT)
LOG_FUNCTION(log_progress, LOG_INFO, "", TERMINAL_PROGRESS)

void log_record(const char *text)
{
	char whole[STATUS_BYTES];

	snprintf(whole, sizeof(whole), "dstrain: %.*s", (int)strcspn(text, "\n"), text);
	if (also_to && shown >= LOG_INFO)
		also_to(whole);
}

/* Recipes hold absolute paths. Without the working directory, they read as the user typed them. */
static void add_relative(struct buf *out, const char *line, size_t length, const char *directory)
{
	size_t prefix = strlen(directory);

	for (size_t i = 0; i < length; i++) {
		if ((i == 0 || line[i - 1] == '\'') && i + prefix + 1 < length &&
		    strncmp(line + i, directory, prefix) == 0 && line[i + prefix] == '/')
			i += prefix + 1;
		buf_add(out, line + i, 1);
	}
}

/* Returns false if the line, which ends in a newline, is already there. */
static bool remember(const char *line)
{
	bool is_new = !strstr(buf_text(&warned), line);

	if (is_new && warned.length + strlen(line) < WARNED_BYTES)
		buf_addf(&warned, "%s", line);
	return is_new;
}

void log_warn_lines(const char *lines, enum log_repeat repeat)
{
	SCOPED_FREE char *here = getcwd(NULL, 0);

	for (size_t length; lines && *lines; lines += length + (lines[length] == '\n')) {
		SCOPED_BUF struct buf line = { 0 };
		SCOPED_FREE char *entry = NULL;

		length = strcspn(lines, "\n");
		add_relative(&line, lines, length, here ? here : "/");
		entry = xasprintf("dstrain: warning: %s\n", buf_text(&line));
		if (repeat == LOG_ONCE && !remember(entry))
			continue;
		if (repeat == LOG_ALWAYS || !getenv(WARNED) || !strstr(getenv(WARNED), entry))
			log_warn("%s", buf_text(&line));
		else /* each run of a sweep keeps a complete log */
			log_record(entry + strlen("dstrain: "));
	}
}

void log_warned_export(const char *log)
{
	for (; (log = strstr(log, "dstrain: warning: ")); log += strcspn(log, "\n")) {
		SCOPED_FREE char *entry = xstrndup(log, strcspn(log, "\n") + 1);

		remember(entry);
	}
	setenv(WARNED, buf_text(&warned), 1);
}

void log_status_redirect(void (*send)(void *arg, const char *report), void *arg)
{
	status_to = send;
	status_arg = arg;
}

/* The line must not wrap. The bar shrinks first, and then the text before the figures. */
static void draw_bar(double fraction, const char *text)
{
	const char *colon = strrchr(text, ':'), *figures = colon ? colon : "";
	int columns = (int)terminal_width(STDERR_FILENO) - 4, tail = (int)strlen(figures);
	int head = (int)strlen(text) - tail, width = columns - head - tail;
	char bar[BAR_MOST + 1] = "";

	if (!terminal_admits(STDERR_FILENO, TERMINAL_PROGRESS, text))
		return;
	width = width < BAR_LEAST ? BAR_LEAST : width > BAR_MOST ? BAR_MOST : width;
	columns = columns > width ? columns - width : 0;
	tail = tail < columns ? tail : columns;
	head = head < columns - tail ? head : columns - tail;
	while (head > 0 && (text[head] & 0xc0) == 0x80) /* inside a UTF-8 character */
		head--;
	for (int i = 0; i < width; i++)
		bar[i] = i + 1 <= fraction * width ? '#' : '-';
	if (clear_line)
		clear_line();
	erase_bar();
	fprintf(stderr, "[%s] %.*s%.*s", bar, head, text, tail, figures);
	fflush(stderr);
	bar_visible = true;
}

void log_status(double fraction, const char *text)
{
	static double next_line;

	if (status_to) {
		char report[STATUS_BYTES];

		snprintf(report, sizeof(report), "%d %.*s", (int)(100 * fraction),
			 (int)strcspn(text, "\n"), text);
		status_to(status_arg, report);
	} else if (!text[0]) {
		erase_bar();
	} else if (shown >= LOG_INFO && terminal_rewrites(STDERR_FILENO)) {
		draw_bar(fraction, text);
	} else if (clock_now() >= next_line) {
		log_progress("%s", text);
		next_line = clock_now() + STATUS_LINE_S;
	}
}

void log_status_relay(const char *host, const char *report, size_t length)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static char current[STATUS_BYTES]; /* the host that is shown; protected by `lock` */
	static double until;
	char copy[STATUS_BYTES], text[2 * STATUS_BYTES], *rest;
	const char *name = host ? host : "";
	uint64_t percent;

	snprintf(copy, sizeof(copy), "%.*s", (int)length, length ? report : "");
	rest = strchr(copy, ' ');
	if (rest)
		*rest++ = '\0';
	if (!rest || units_count(&percent, copy, IGNORE_ERROR) < 0)
		return;
	snprintf(text, sizeof(text), "%s%s%s", name, host ? ": " : "", rest);
	pthread_mutex_lock(&lock);
	if (strcmp(name, current) == 0 || clock_now() > until) {
		snprintf(current, sizeof(current), "%s", name);
		until = rest[0] ? clock_now() + STATUS_TURN_S : 0;
		log_status((double)percent / 100, rest[0] ? text : "");
	}
	pthread_mutex_unlock(&lock);
}
