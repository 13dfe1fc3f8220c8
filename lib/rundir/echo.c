/* Shows the output of a command's rank 0, line by line, here and in attached terminals. */
#include "lib/rundir/echo.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/plain_line.h"
#include "lib/base/scoped.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/progress.h"
#include "lib/system/terminal.h"

#define CURSOR_UP "\033[A"
#define TRACEBACK "Traceback (most recent call last):"
#define WARNING	  "dstrain: warning: " /* these arrive as messages too */

enum { LINE_BYTES = 1 << 18 }; /* longer lines are shown in pieces */
enum { RECENT_BYTES = 8192 };

static struct buf recent; /* the end of the output that echo_print has shown */

/* Length of the text up to and including its last `mark`; 0: it has none. */
static size_t length_through(const char *text, size_t length, const char *mark)
{
	size_t size = strlen(mark);

	while (length >= size && memcmp(text + length - size, mark, size) != 0)
		length--;
	return length >= size ? length : 0;
}

/* The frames of a traceback are indented, and the exception that ends it is not. */
static bool is_in_traceback(struct echo_stream *stream, const char *line)
{
	const char *title = strstr(line, TRACEBACK);

	if (title)
		stream->margin = (size_t)(title - line);
	stream->in_traceback = title || (stream->in_traceback && strlen(line) > stream->margin &&
					 line[stream->margin] == ' ');
	return stream->in_traceback;
}

/* A nested progress bar begins a line for each update, and then moves the cursor up again. */
static void add_line(struct echo_stream *stream, const char *text, size_t length, bool stopping,
		     struct buf *lines)
{
	size_t above = length_through(text, length, CURSOR_UP);
	SCOPED_FREE char *line = plain_line(text + above, length - above);

	stream->overwritten = !line[0] && (above || stream->overwritten);
	if (!stream->overwritten && strncmp(line, WARNING, strlen(WARNING)) != 0 &&
	    !(stopping && is_in_traceback(stream, line)))
		buf_addf(lines, "%s\n", line);
}

static void flush_stream(struct echo *echo, struct echo_stream *stream, bool last,
			 struct control_server *server)
{
	struct buf *pending = &stream->pending;
	const char *text = buf_text(pending);
	size_t length = length_through(text, pending->length, "\n");
	bool is_stdout = stream == &echo->out;
	SCOPED_BUF struct buf lines = { 0 };

	if (last || pending->length - length > LINE_BYTES)
		length = pending->length;
	for (size_t at = 0, end; at < length; at = end + 1) {
		const char *newline = memchr(text + at, '\n', length - at);

		end = newline ? (size_t)(newline - text) : length;
		add_line(stream, text + at, end - at, echo->stopping && !is_stdout, &lines);
	}
	buf_consume(pending, length);
	if (pending->length > 1) /* a progress bar needs only its last state and the \r before it */
		buf_consume(pending, length_through(pending->data + 1, pending->length - 2, "\r"));
	if (!lines.length)
		return;
	control_server_output(server, is_stdout ? "stdout" : "stderr", buf_text(&lines));
	if (echo->prints)
		echo_print(buf_text(&lines), is_stdout && !echo->json);
}

void echo_flush(struct echo *echo, bool last, struct control_server *server)
{
	flush_stream(echo, &echo->out, last, server);
	flush_stream(echo, &echo->err, last, server);
}

const char *echo_incomplete_line(const struct echo *echo)
{
	return buf_text(echo->err.pending.length ? &echo->err.pending : &echo->out.pending);
}

void echo_print(const char *lines, bool to_stdout)
{
	FILE *stream = to_stdout ? stdout : stderr;

	if (!terminal_admits(to_stdout ? STDOUT_FILENO : STDERR_FILENO, TERMINAL_OUTPUT, lines))
		return;
	progress_hide();
	fputs(lines, stream);
	fflush(stream);
	buf_addf(&recent, "%s", lines);
	buf_consume(&recent, recent.length > RECENT_BYTES ? recent.length - RECENT_BYTES : 0);
}

bool echo_has_shown(const char *report)
{
	const char *title = strstr(report, TRACEBACK), *at = strchr(title ? title : report, '\n');

	for (; at && at[1]; at = strchr(at + 1, '\n')) {
		SCOPED_FREE char *line = xstrndup(at + 1, strcspn(at + 1, "\n") + 1);
		int margin = (int)strspn(line, " ");

		sscanf(line, " [rank%*u]:%n", &margin);
		if (!strstr(buf_text(&recent), line + margin))
			return false;
	}
	return at != NULL;
}

bool echo_is_piped(void)
{
	struct stat about;

	return fstat(STDOUT_FILENO, &about) == 0 &&
	       (S_ISFIFO(about.st_mode) || S_ISSOCK(about.st_mode));
}

void echo_release(struct echo *echo)
{
	buf_release(&echo->out.pending);
	buf_release(&echo->err.pending);
}
