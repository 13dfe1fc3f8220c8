/* Runs commands over SSH to their end, and uploads files through one. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_batch.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/cache.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"

enum {
	PIECE_BYTES = 65536,
	OUTPUT_BYTES = 64 << 20, /* more is a mistake */
	STALL_S = 30,		 /* seconds within which an upload has to move a piece */
};

/* One command in progress. */
struct exchange {
	struct child child;
	double deadline;
	const char *what;  /* name of the command in errors */
	const char *ready; /* as in struct ssh_command */

	const struct ssh_upload *upload; /* refills the input; may be NULL */
	int file;			 /* -1: the upload has `content` */
	uint64_t taken, size;
};

/* Queues the next piece of an upload, once the previous piece has been sent. Each piece extends the
 * deadline: the total time of an upload is not limited, its stalls are. */
static int refill(struct exchange *exchange, struct error *err)
{
	const struct ssh_upload *upload = exchange->upload;
	struct buf *input = &exchange->child.input;

	if (!upload || input->length || exchange->child.ends_input ||
	    exchange->child.process.in < 0)
		return 0;
	if (exchange->taken && upload->progress)
		upload->progress(upload->arg, exchange->taken, exchange->size);
	if (upload->content)
		buf_add(input, buf_text(upload->content) + exchange->taken,
			numbers_min(exchange->size - exchange->taken, PIECE_BYTES));
	else if (file_read_more(input, exchange->file, PIECE_BYTES) < 0)
		return error_set(err, "cannot read '%s': %s", upload->local_path, strerror(errno));
	exchange->taken += input->length;
	exchange->child.ends_input = input->length == 0;
	exchange->deadline = clock_now() + STALL_S;
	return 0;
}

/* True if the output ends with the line `ready`, after which the command only waits. */
static bool is_ready(const struct exchange *exchange)
{
	const struct buf *output = &exchange->child.output;
	size_t length = exchange->ready ? strlen(exchange->ready) : 0;
	const char *line;

	if (!length || output->length < length + 2)
		return false;
	line = output->data + output->length - length - 1;
	return line[-1] == '\n' && memcmp(line, exchange->ready, length) == 0 &&
	       line[length] == '\n';
}

static const struct buf *messages_of(const struct child *child)
{
	return child->errors.length ? &child->errors : &child->output;
}

static int explain_failure(const struct exchange *exchange, struct error *err)
{
	const struct child *child = &exchange->child;
	const struct buf *stream = messages_of(child);
	SCOPED_BUF struct buf quoted = { 0 };
	struct error how;

	if (child->state == CHILD_INTERRUPTED)
		return child_explain(child, err);
	child_explain(child, &how);
	if (child->state != CHILD_CLOSED)
		return error_set(err, "%s %s", exchange->what, how.text);
	buf_add(&quoted, stream->data, stream->length);
	if (child_quote(&quoted)[0])
		return error_set(err, "%s (%s: %s)", quoted.data, exchange->what, how.text);
	return error_set(err, "%s: %s", exchange->what, how.text);
}

/* Runs until the command has ended or is ready. */
static int converse(struct exchange *exchange, struct error *err)
{
	struct child *child = &exchange->child;

	do {
		if (is_ready(exchange))
			return 0;
		if (refill(exchange, err) < 0)
			return -1;
	} while (child_pump(child, exchange->deadline));
	if (child_wait(child, exchange->deadline) && child->status.exited &&
	    child->status.code == 0)
		return 0;
	return explain_failure(exchange, err);
}

static int exchange_run(struct exchange *exchange, struct ssh *ssh, const char *command,
			struct error *err)
{
	struct ssh_wait until = { exchange->deadline, exchange->child.stop };

	exchange->child.limit = OUTPUT_BYTES;
	if (ssh_start_by(ssh, command, until, &exchange->child.process, err) < 0)
		return -1;
	return converse(exchange, err) < 0 ? error_prefix(err, "%s", ssh->host->name) : 0;
}

/* Drops all output up to and including the line `marker`. */
static int cut_banner(struct buf *output, const char *marker, struct error *err)
{
	const char *text = buf_text(output);

	for (const char *line = text, *next; *line; line = next) {
		size_t width = strcspn(line, "\r\n");

		next = line + width + strspn(line + width, "\r");
		next += *next == '\n';
		if (width == strlen(marker) && strncmp(line, marker, width) == 0) {
			buf_consume(output, (size_t)(next - text));
			return 0;
		}
	}
	return error_set(err, "the login shell did not run the command; its output: '%.*s'",
			 (int)strcspn(text, "\r\n"), text);
}

/* Returns the command that reads and runs a script of `length` bytes. The server may not notice a
 * lost connection for hours, so $dstrain_w limits each wait for input. Caller frees. */
static char *script_reader(size_t length)
{
	return xasprintf(
		"dstrain_w=\"timeout %d\"; $dstrain_w true 2>/dev/null || exec /bin/sh -s; "
		"eval \"$($dstrain_w head -c %zu)\"",
		SSH_INPUT_S, length);
}

int ssh_run(struct ssh *ssh, const struct ssh_command *command, struct buf *output,
	    struct error *err)
{
	struct exchange exchange = { .child = { .stop = command->stop,
						.ends_input = !command->ready },
				     .deadline = clock_now() + command->timeout_s,
				     .what = "the remote command",
				     .ready = command->ready };
	struct child *child = &exchange.child;
	SCOPED_FREE char *reader = NULL;
	bool stays;
	int status;

	if (command->marker && !command->command) /* a banner may not end its last line */
		buf_addf(&child->input, "echo\n");
	if (command->input)
		buf_add(&child->input, command->input->data, command->input->length);
	reader = script_reader(child->input.length);
	status = exchange_run(&exchange, ssh, command->command ? command->command : reader, err);
	stays = is_ready(&exchange);
	if (status == 0 && command->marker && cut_banner(&child->output, command->marker, err) < 0)
		status = error_prefix(err, "%s", ssh->host->name);
	buf_add(output, child->output.data, child->output.length);
	if (command->ready)
		*command->running = (struct process){ 0 };
	if (status == 0 && stays) {
		*command->running = child->process;
		child->process = (struct process){ 0 };
	}
	child_release(child);
	return status;
}

static int upload_script(char **out, const struct ssh_upload *upload, unsigned long long size,
			 struct error *err)
{
	const char *path = upload->remote_path;
	unsigned long long unique;

	/* A damaged gzip file is noticed by the number of bytes that come out of it. */
	if (upload->unpacked)
		size = upload->unpacked;

	if (path[0] != '/' || strpbrk(path, "'\"\\!`$\n"))
		return error_set(err,
				 "cannot upload to '%s': the path must be absolute and have no "
				 "special characters",
				 path);
	if (random_bytes(&unique, sizeof(unique), err) < 0)
		return -1;
	/*
	 * If the connection is lost, the server may wait for hours, and the copy with it. Therefore
	 * a watchdog on the host ends a stalled one. Signals go to single processes: the server may
	 * be in our process group.
	 */
	/* clang-format off */
	*out = xasprintf("umask 077; trap \"\" PIPE; p=\"%s\"; t=\"$p.%016llx\"; "
		"{ %s <&3 >\"$t\" & } 3<&0; c=$! ; "
		"(end() { kill $s; exit; }; trap end TERM; o=0; "
		"while sleep %d & s=$! ; wait $s; n=$(wc -c <\"$t\"); [ $n -ge $((o + %d)) ]; do o=$n; done; "
		"rm -f \"$t\"; kill -9 $$ $c) </dev/null >/dev/null 2>&1 & w=$! ; "
		"room() { set -- $(df -Pk \"${p%%/*}\" | tail -n 1); [ $(($4 * 1024)) -ge %llu ] || "
		"echo \" it needs %llu bytes, but only\" $(($4 * 1024)) \"are free; free up space on the host, "
		"or " CACHE_ADVICE "\" >&2; }; "
		"{ wait $c || { [ -f \"$t\" ] && rm -f \"$t\" && room; false; }; } && n=$(wc -c <\"$t\") && { [ $n -eq %llu ] || "
		"{ echo \"only\" $n \"of %llu bytes arrived\" >&2; false; }; } && "
		"chmod %s \"$t\" && mv -f \"$t\" \"$p\" || { rm -f \"$t\"; false; }; "
		"s=$?; kill $w; exit $s",
		path, unique, upload->unpacked ? "gzip -dc" : "cat", STALL_S, PIECE_BYTES,
		size, size, size, size, upload->executable ? "700" : "600");
	/* clang-format on */
	return 0;
}

static int open_upload(struct exchange *exchange, struct error *err)
{
	const char *path = exchange->upload->local_path;

	if (exchange->upload->content) {
		exchange->size = exchange->upload->content->length;
		return 0;
	}
	exchange->file = open(path, O_RDONLY | O_CLOEXEC);
	if (exchange->file < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	return file_size(&exchange->size, path, err);
}

int ssh_upload(struct ssh *ssh, const struct ssh_upload *upload, struct error *err)
{
	SCOPED_FREE char *what = xasprintf("writing '%s'", upload->remote_path);
	SCOPED_FREE char *script = NULL;
	struct exchange exchange = { .child = { .stop = ssh->until.stop },
				     .deadline = clock_now() + STALL_S,
				     .what = what,
				     .upload = upload,
				     .file = -1 };
	int status = -1;

	if (open_upload(&exchange, err) == 0 &&
	    upload_script(&script, upload, exchange.size, err) == 0)
		status = exchange_run(&exchange, ssh, script, err);
	if (status < 0 && ssh->batch)
		ssh_batch_explain(ssh->batch, buf_text(messages_of(&exchange.child)), err);
	child_release(&exchange.child);
	file_close(&exchange.file);
	return status;
}
