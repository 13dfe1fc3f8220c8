/* Runs commands over SSH to their end, and uploads files through one. */
#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_batch.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/process.h"
#include "lib/system/process_run.h"

enum {
	PIECE_BYTES = 65536,
	OUTPUT_BYTES = 64 << 20, /* more is a mistake */
	STDERR_BYTES = 600,	 /* bytes of stderr in an error */
	STALL_S = 30,		 /* seconds within which an upload has to move a piece */
};

/* One command in progress. */
struct exchange {
	struct process process;
	const char *input; /* rest to send */
	size_t left;
	struct buf *output, errors;
	size_t before; /* bytes of output from earlier commands */
	struct ssh_wait until;
	const char *what;  /* name of the command in errors */
	const char *ready; /* as in struct ssh_command */
	bool is_ready;

	/* An upload refills the input from here. */
	int file; /* -1: none */
	char *piece;
	uint64_t sent, size;
	uint64_t moved; /* value of `sent` when the deadline was last extended */
	const struct ssh_upload *upload;
};

/* Reads the next piece of the file, if the last one has been sent. */
static int ssh_run_refill(struct exchange *exchange, struct error *err)
{
	ssize_t got;

	if (exchange->left || exchange->file < 0)
		return 0;
	do
		got = read(exchange->file, exchange->piece, PIECE_BYTES);
	while (got < 0 && errno == EINTR);
	if (got < 0)
		return error_set(err, "cannot read '%s': %s", exchange->upload->local_path,
				 strerror(errno));
	exchange->input = exchange->piece;
	exchange->left = (size_t)got;
	return 0;
}

/* Extends the deadline while the upload progresses: its total time is not limited, its stalls
 * are. */
static void put_off(struct exchange *exchange)
{
	exchange->moved = exchange->sent;
	if (exchange->upload)
		exchange->until.deadline = clock_now() + STALL_S;
}

static int send_some(struct exchange *exchange, struct error *err)
{
	ssize_t sent;

	if (ssh_run_refill(exchange, err) < 0)
		return -1;
	if (exchange->left == 0 && !exchange->ready) {
		file_close(&exchange->process.in);
		put_off(exchange);
		return 0;
	}
	sent = send(exchange->process.in, exchange->input, exchange->left,
		    MSG_NOSIGNAL | MSG_DONTWAIT);
	if (sent < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	if (sent < 0) { /* it reads no more; its exit status tells the reason */
		file_close(&exchange->process.in);
		return 0;
	}
	exchange->input += sent;
	exchange->left -= (size_t)sent;
	exchange->sent += (uint64_t)sent;
	if (exchange->sent >= exchange->moved + PIECE_BYTES)
		put_off(exchange);
	if (exchange->upload && exchange->upload->progress)
		exchange->upload->progress(exchange->upload->arg, exchange->sent, exchange->size);
	return 0;
}

static int ssh_run_receive(int *fd, struct buf *out, struct error *err)
{
	process_read(fd, out, PIECE_BYTES);
	if (out->length > OUTPUT_BYTES)
		return error_set(err, "the remote command printed more than %d MiB",
				 OUTPUT_BYTES >> 20);
	return 0;
}

/* True if the output ends with the line `ready`, after which the command only waits. */
static bool ends_ready(const struct exchange *exchange)
{
	const struct buf *output = exchange->output;
	size_t length = exchange->ready ? strlen(exchange->ready) : 0;
	const char *line;

	if (!length || output->length < exchange->before + length + 2)
		return false;
	line = output->data + output->length - length - 1;
	return line[-1] == '\n' && memcmp(line, exchange->ready, length) == 0 &&
	       line[length] == '\n';
}

/* Runs until the program has closed its output and ended, or is ready. */
static int converse(struct exchange *exchange, struct process_status *status, struct error *err)
{
	struct process *process = &exchange->process;

	while (process->out >= 0 || process->err >= 0) {
		bool sent = exchange->ready && exchange->left == 0;
		struct pollfd ready[] = { { .fd = sent ? -1 : process->in, .events = POLLOUT },
					  { .fd = process->out, .events = POLLIN },
					  { .fd = process->err, .events = POLLIN } };

		if (ssh_is_stopped(exchange->until))
			return error_set(err, "interrupted");
		if (clock_now() >= exchange->until.deadline)
			return error_set(err, "%s timed out", exchange->what);
		if (poll(ready, 3,
			 clock_poll_ms(fmin(exchange->until.deadline,
					    clock_now() + SSH_STOP_POLL_S))) < 0)
			continue;
		if (ready[0].revents && send_some(exchange, err) < 0)
			return -1;
		if (ready[1].revents && ssh_run_receive(&process->out, exchange->output, err) < 0)
			return -1;
		if (ready[2].revents && ssh_run_receive(&process->err, &exchange->errors, err) < 0)
			return -1;
		exchange->is_ready = ends_ready(exchange);
		if (exchange->is_ready)
			return 0;
	}
	if (process_wait(process, exchange->until.deadline, status))
		return 0;
	return error_set(err, "%s timed out", exchange->what);
}

/* Quotes the end of its stderr output, on one line and safe for a terminal. */
static void quote_stderr(const char *from, size_t length, char *out, size_t size)
{
	size_t used = 0;

	while (length && strchr("\r\n", from[length - 1]))
		length--;
	for (; length && *from == '\n'; length--) /* gzip begins with one */
		from++;
	if (length > size - 1) {
		from += length - (size - 1);
		length = size - 1;
	}
	for (; used < length; used++)
		out[used] = from[used] == '\n'		      ? ';'
			    : (unsigned char)from[used] < ' ' ? ' '
							      : from[used];
	out[used] = '\0';
}

static int check_status(const struct exchange *exchange, const struct process_status *status,
			struct error *err)
{
	char said[STDERR_BYTES], how[320];

	if (status->exited && status->code == 0)
		return 0;
	if (exchange->errors.length)
		quote_stderr(exchange->errors.data, exchange->errors.length, said, sizeof(said));
	else
		quote_stderr(buf_text(exchange->output) + exchange->before,
			     exchange->output->length - exchange->before, said, sizeof(said));
	if (status->reason[0])
		snprintf(how, sizeof(how), "%s", status->reason);
	else if (status->exited)
		snprintf(how, sizeof(how), "exit status %d", status->code);
	else
		snprintf(how, sizeof(how), "killed by signal %d", status->signal);
	if (said[0])
		return error_set(err, "%s (%s: %s)", said, exchange->what, how);
	return error_set(err, "%s: %s", exchange->what, how);
}

/* Drops all output up to and including the line `marker`. */
static int cut_banner(struct buf *output, size_t start, const char *marker, struct error *err)
{
	size_t length = strlen(marker);
	char *text = output->data ? output->data + start : NULL, *line = text;

	while (line && *line) {
		size_t width = strcspn(line, "\r\n");
		char *next = line + width + strspn(line + width, "\r");

		next += *next == '\n';
		if (width == length && strncmp(line, marker, length) == 0) {
			size_t rest = output->length - (size_t)(next - output->data);

			memmove(text, next, rest + 1);
			output->length = start + rest;
			return 0;
		}
		line = next;
	}
	return error_set(err, "the login shell did not run the command; its output: '%.*s'",
			 text ? (int)strcspn(text, "\r\n") : 0, text ? text : "");
}

static int ssh_run_exchange(struct ssh *ssh, const char *command, struct exchange *exchange,
			    struct error *err)
{
	struct process_status status;
	int outcome;

	if (ssh_start_by(ssh, command, exchange->until, &exchange->process, err) < 0)
		return -1;
	outcome = converse(exchange, &status, err);
	if (outcome == 0 && !exchange->is_ready)
		outcome = check_status(exchange, &status, err);
	if (outcome < 0)
		error_prefix(err, "%s", ssh->host->name);
	if (outcome < 0 || !exchange->is_ready)
		process_release(&exchange->process);
	buf_release(&exchange->errors);
	return outcome;
}

int ssh_run(struct ssh *ssh, const struct ssh_command *command, struct buf *output,
	    struct error *err)
{
	struct exchange exchange = { .input = command->input,
				     .left = command->input ? command->input_length : 0,
				     .output = output,
				     .before = output->length,
				     .until = { clock_now() + command->timeout_s, command->stop },
				     .what = "the remote command",
				     .ready = command->ready,
				     .file = -1 };
	size_t start = output->length;

	if (command->ready)
		*command->running = (struct process){ 0 };
	if (ssh_run_exchange(ssh, command->command, &exchange, err) < 0)
		return -1;
	if (command->marker && cut_banner(output, start, command->marker, err) < 0) {
		process_release(&exchange.process);
		return error_prefix(err, "%s", ssh->host->name);
	}
	if (command->ready)
		*command->running = exchange.process;
	return 0;
}

static int upload_script(char **out, const struct ssh_upload *upload, uint64_t size,
			 struct error *err)
{
	const char *path = upload->remote_path;
	unsigned char unique[8];

	/* A damaged gzip file is noticed by the number of bytes that come out of it. */
	if (upload->unpacked)
		size = upload->unpacked;

	if (path[0] != '/' || strpbrk(path, "'\"\\!`$\n"))
		return error_set(err,
				 "cannot upload to '%s': the path must be absolute and have no "
				 "special characters",
				 path);
	if (random_bytes(unique, sizeof(unique), err) < 0)
		return -1;
	/*
	 * If the connection is lost, the server may wait for hours, and the copy with it. Therefore
	 * a watchdog on the host ends a stalled one. Signals go to single processes: the server may
	 * be in our process group.
	 */
	/* clang-format off */
	*out = xasprintf("umask 077; trap \"\" PIPE; p=\"%s\"; t=\"$p.%02x%02x%02x%02x%02x%02x%02x%02x\"; "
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
		path, unique[0], unique[1], unique[2], unique[3], unique[4], unique[5], unique[6],
		unique[7], upload->unpacked ? "gzip -dc" : "cat", STALL_S, PIECE_BYTES,
		(unsigned long long)size, (unsigned long long)size,
		(unsigned long long)size, (unsigned long long)size,
		upload->executable ? "700" : "600");
	/* clang-format on */
	return 0;
}

static int open_upload(struct exchange *exchange, struct error *err)
{
	const char *path = exchange->upload->local_path;

	if (exchange->upload->content) {
		exchange->input = exchange->upload->content->data;
		exchange->left = exchange->size = exchange->upload->content->length;
		return 0;
	}
	exchange->file = open(path, O_RDONLY | O_CLOEXEC);
	if (exchange->file < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	return file_size(&exchange->size, path, err);
}

int ssh_upload(struct ssh *ssh, const struct ssh_upload *upload, struct error *err)
{
	struct buf output = { 0 };
	struct exchange exchange = { .output = &output,
				     .until = { clock_now() + STALL_S, ssh->until.stop },
				     .file = -1,
				     .upload = upload };
	char *script = NULL, *what = xasprintf("writing '%s'", upload->remote_path);
	int status = -1;

	exchange.what = what;
	exchange.piece = xmalloc(PIECE_BYTES);
	if (open_upload(&exchange, err) == 0 &&
	    upload_script(&script, upload, exchange.size, err) == 0)
		status = ssh_run_exchange(ssh, script, &exchange, err);
	if (status < 0 && ssh->batch)
		ssh_batch_explain(ssh->batch, err);
	file_close(&exchange.file);
	buf_release(&output);
	free(exchange.piece);
	free(script);
	free(what);
	return status;
}
