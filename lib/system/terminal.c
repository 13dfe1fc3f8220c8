/* Capabilities of a terminal, and its protection from control characters in untrusted text. */
#define _GNU_SOURCE
#include "lib/system/terminal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "lib/base/utf8.h"
#include "lib/system/file.h"

const char *const terminal_color_names[] = { "auto", "always", "never", NULL };

bool terminal_rewrites(int fd)
{
	const char *term = getenv("TERM");

	return term && term[0] && strcmp(term, "dumb") != 0 && isatty(fd);
}

size_t terminal_width(int fd)
{
	struct winsize size = { 0 };

	if (ioctl(fd, TIOCGWINSZ, &size) < 0 || size.ws_col == 0)
		return 80;
	return size.ws_col;
}

static bool wants_color(int fd)
{
	const char *no_color = getenv("NO_COLOR");

	if (no_color && no_color[0])
		return false;
	return terminal_rewrites(fd);
}

struct style terminal_style(int fd, enum terminal_color color)
{
	if (color == COLOR_NEVER || (color == COLOR_AUTO && !wants_color(fd)))
		return (struct style){ "", "", "", "" };
	return (struct style){
		.bold = "\033[1m", .red = "\033[31m", .green = "\033[32m", .yellow = "\033[33m"
	};
}

/* A masking stream. The lock of its FILE guards it. It never allocates, as it also reports that
 * memory has run out. */
struct filter {
	int fd;
	char text[8192];
	size_t length; /* between writes: the bytes of an incomplete character */
};

/* True if the next write may complete a character, or the pair CR LF. */
static bool is_incomplete(const char *text, size_t length)
{
	unsigned char first = (unsigned char)text[0];

	for (size_t i = 1; i < length; i++)
		if ((text[i] & 0xc0) != 0x80)
			return false;
	if (first == '\r')
		return length == 1;
	return first >= 0xc2 && length < (first < 0xe0 ? 2U : first < 0xf0 ? 3U : 4U);
}

/* Masks and writes the buffered text, except an incomplete character at its end. */
static int filter_flush(struct filter *filter)
{
	char *text = filter->text;
	size_t at = 0, length = filter->length;
	int status;

	while ((at += utf8_printable(text + at, length - at)) < length &&
	       !is_incomplete(text + at, length - at)) {
		bool line_end = text[at] == '\n' || (text[at] == '\r' && text[at + 1] == '\n');

		if (!line_end && text[at] != '\t')
			text[at] = '?';
		at++;
	}
	status = file_write_all(filter->fd, text, at);
	filter->length -= at;
	memmove(text, text + at, filter->length);
	return status;
}

static ssize_t filter_write(void *cookie, const char *bytes, size_t length)
{
	struct filter *filter = cookie;

	for (size_t done = 0, part; done < length; done += part) {
		part = sizeof(filter->text) - filter->length;
		part = part < length - done ? part : length - done;
		memcpy(filter->text + filter->length, bytes + done, part);
		filter->length += part;
		if (filter_flush(filter) < 0)
			return 0;
	}
	return (ssize_t)length;
}

static void filter_install(FILE **stream, struct filter *filter, int buffering)
{
	FILE *masking = fopencookie(filter, "w", (cookie_io_functions_t){ .write = filter_write });

	if (!masking)
		return;
	setvbuf(masking, NULL, buffering, BUFSIZ);
	*stream = masking;
}

void terminal_protect(void)
{
	static struct filter output = { .fd = STDOUT_FILENO }, errors = { .fd = STDERR_FILENO };

	if (isatty(STDOUT_FILENO))
		filter_install(&stdout, &output, _IOLBF);
	filter_install(&stderr, &errors, _IONBF);
}

void terminal_write_trusted(int fd, const char *text)
{
	FILE *stream = fd == STDOUT_FILENO ? stdout : stderr;

	if (fileno(stream) == fd) { /* not a masking stream */
		fputs(text, stream);
		return;
	}
	fflush(stream);
	file_write_all(fd, text, strlen(text));
}

void terminal_print_styled(const char *style, const char *text)
{
	terminal_write_trusted(STDOUT_FILENO, style);
	fputs(text, stdout);
	terminal_write_trusted(STDOUT_FILENO, style[0] ? "\033[0m" : "");
}
