/* Runs arrow_file.py, which describes the protocol, and stores its output in the cache. */
#include "runtime/data/text/arrow_file.h"

#include <fcntl.h>
#include <inttypes.h>
#include <math.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/system/cache_file.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/spool.h"
#include "runtime/data/text/interpreter.h"
#include "runtime/data/text/signature.h"

extern const char arrow_module[];
__asm__(".section .rodata\n.globl arrow_module\narrow_module:\n"
	".incbin \"runtime/data/text/arrow_file.py\"\n.byte 0\n.previous\n");

enum {
	WHOLE_BYTES = 1 << 18,	/* smaller files are not sampled */
	SPREAD_BYTES = 2 << 20, /* smaller samples come from the start of a file */
};

/* An interpreter, which is started for the first file that is not cached. Zeroed is valid. */
struct converter {
	const char *path;
	enum arrow_form form;
	struct interpreter interpreter;
};

enum arrow_form arrow_sample_form(size_t bytes)
{
	return bytes < SPREAD_BYTES ? ARROW_HEAD : ARROW_SAMPLE;
}

bool arrow_file_is(const char *path)
{
	char head[SIGNATURE_BYTES];
	enum file_kind kind;
	uint64_t bytes;
	int fd = file_size(&bytes, path, IGNORE_ERROR) < 0 ? -1 : open(path, O_RDONLY | O_CLOEXEC);
	ssize_t length = fd < 0 ? 0 : read(fd, head, sizeof(head));

	file_close(&fd);
	kind = length > 0 ? signature_of(head, (size_t)length)->kind : FILE_TEXT;
	return kind == FILE_PARQUET || kind == FILE_ARROW;
}

/* The last line of the interpreter's messages says why it ended. */
static int explain_exit(struct converter *c, const char *purpose, struct error *err)
{
	struct process_status status = interpreter_finish(&c->interpreter);
	const struct buf *errors = &c->interpreter.child.errors;

	if (status.exited && status.code == INTERPRETER_NO_PACKAGE) {
		interpreter_lacks(&c->interpreter, purpose, "pyarrow", err);
		return error_set_file(err, c->path);
	}
	if (status.signal)
		return error_set(err, "cannot read '%s': '%s' was killed by signal %d%s", c->path,
				 c->interpreter.python, status.signal,
				 status.signal == SIGKILL ? ", perhaps for lack of memory" : "");
	if (!errors->length)
		return error_set(err, "cannot read '%s': '%s' ended without a result", c->path,
				 c->interpreter.python);
	return error_set(err, "cannot read '%s' with pyarrow: %s", c->path, errors->data);
}

/* Stores the next frame, if it is complete. Returns 1 after the last frame. */
static int take_frame(struct converter *c, struct cache_writer *writer, uint64_t *done,
		      struct error *err)
{
	struct buf *output = &c->interpreter.child.output;
	const char *text = buf_text(output), *end = memchr(text, '\n', output->length);
	size_t start = end ? (size_t)(end - text) + 1 : 0;
	char line[48];
	size_t length;

	if (!end)
		return 0;
	snprintf(line, sizeof(line), "%.*s", (int)(start - 1), text);
	if (sscanf(line, "%zu %" SCNu64, &length, done) != 2)
		return error_set(err, "cannot read '%s': unexpected output from '%s': %s", c->path,
				 c->interpreter.python, line);
	if (output->length - start < length)
		return 0;
	if (spool_append(cache_output(writer), text + start, length, err) < 0)
		return -1;
	buf_consume(output, start + length);
	return length == 0 ? 1 : take_frame(c, writer, done, err);
}

static int write_converted(void *arg, struct cache_writer *writer, struct error *err)
{
	static const char *const forms[] = { "table", "sample", "head", "text", "records" };
	struct converter *c = arg;
	struct child *child = &c->interpreter.child;
	uint64_t done = 0;
	struct error purpose;
	int status = 0;

	error_set(&purpose, "reading '%s'", c->path);
	if (!c->interpreter.python &&
	    interpreter_start(&c->interpreter, arrow_module, purpose.text, "pyarrow", err) < 0)
		return err->kind == ERROR_NO_PACKAGE ? error_set_file(err, c->path) : -1;
	buf_addf(&child->input, "%s ", forms[c->form]);
	for (const char *at = c->path; *at; at++)
		buf_addf(&child->input, "%02x", (unsigned char)*at);
	buf_addf(&child->input, "\n");
	while (status == 0) {
		if (!child_pump(child, INFINITY))
			return explain_exit(c, purpose.text, err);
		status = take_frame(c, writer, &done, err);
		if (status == 0)
			status = cache_progress(writer, done, err);
	}
	return status < 0 ? -1 : 0;
}

/* The key has the path, because the names of its folders may be columns. */
static int converter_open(struct converter *c, struct cache_file **out, const char *source,
			  enum arrow_form form, struct error *err)
{
	struct cache_request request = { .sources = &c->path,
					 .source_count = 1,
					 .keep = true,
					 .write = write_converted,
					 .arg = c };
	SCOPED_FREE char *path = NULL;
	SCOPED_FREE char *key = NULL;
	char digest[DIGEST_HEX];
	uint64_t bytes;

	*out = NULL;
	if (!arrow_file_is(source))
		return 0;
	if (file_size(&bytes, source, err) < 0)
		return -1;
	c->path = source;
	c->form = form < ARROW_TEXT && bytes < WHOLE_BYTES ? ARROW_TABLE : form;
	digest_bytes(digest, arrow_module, strlen(arrow_module));
	path = path_absolute(c->path);
	request.key = key =
		xasprintf("arrow %s %d %s", digest, c->form, strchr(path, '=') ? path : "");
	return cache_file_open(out, &request, err);
}

int arrow_file_open(struct cache_file **out, const char *path, enum arrow_form form,
		    struct error *err)
{
	struct converter converter = { 0 };
	int status = converter_open(&converter, out, path, form, err);

	interpreter_release(&converter.interpreter);
	return status;
}

int arrow_file_convert(const struct opt_texts *paths, enum arrow_form form, struct error *err)
{
	struct converter converter = { 0 };
	int status = 0;

	for (size_t i = 0; paths->count > 1 && i < paths->count && status == 0; i++) {
		struct cache_file *file;

		status = converter_open(&converter, &file, paths->values[i], form, err);
		if (status == 0)
			cache_file_close(file);
	}
	interpreter_release(&converter.interpreter);
	return status;
}

int arrow_file_prepare(struct cache_file **out, const char *path, const struct opt_texts *paths,
		       enum arrow_form form, struct error *err)
{
	for (size_t i = 0; i < 2; i++)
		if (paths[i].count && strcmp(path, paths[i].values[0]) == 0 &&
		    arrow_file_convert(&paths[i], form, err) < 0)
			return -1;
	return arrow_file_open(out, path, form, err);
}
