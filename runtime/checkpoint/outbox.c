/* Output queue of a worker: any thread queues frames, and one thread writes them to stdout. */
#include "runtime/checkpoint/outbox.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/thread.h"

struct outbox {
	int fd;
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct buf queue;     /* lock */
	size_t being_written; /* lock */
	bool outlives;	      /* lock: an error of a write does not end the process */
	bool closed;	      /* lock */
};

/* Runs as long as the process: a write error ends the worker, as the orchestrator is gone, unless
 * it may wait for another one. */
static void *write_out(void *arg)
{
	struct outbox *outbox = arg;

	for (;;) {
		struct buf batch;
		bool closed, failed;

		pthread_mutex_lock(&outbox->lock);
		while (outbox->queue.length == 0)
			pthread_cond_wait(&outbox->changed, &outbox->lock);
		batch = outbox->queue;
		outbox->queue = (struct buf){ 0 };
		outbox->being_written = batch.length;
		closed = outbox->closed;
		pthread_mutex_unlock(&outbox->lock);

		failed = !closed && file_write_all(outbox->fd, batch.data, batch.length) < 0;
		buf_release(&batch);

		pthread_mutex_lock(&outbox->lock);
		if (failed && !outbox->outlives)
			_exit(1);
		outbox->closed |= failed;
		outbox->being_written = 0;
		pthread_cond_broadcast(&outbox->changed);
		pthread_mutex_unlock(&outbox->lock);
	}
	return NULL;
}

struct outbox *outbox_new(int fd, struct error *err)
{
	struct outbox *outbox = xcalloc(1, sizeof(*outbox));

	outbox->fd = fd;
	pthread_mutex_init(&outbox->lock, NULL);
	clock_cond_init(&outbox->changed);
	if (thread_start_detached(write_out, outbox, err) == 0)
		return outbox;
	free(outbox);
	return NULL;
}

void outbox_send(struct outbox *outbox, struct buf *frames)
{
	pthread_mutex_lock(&outbox->lock);
	buf_add(&outbox->queue, frames->data, frames->length);
	pthread_cond_broadcast(&outbox->changed);
	pthread_mutex_unlock(&outbox->lock);
	buf_release(frames);
}

void outbox_send_text(struct outbox *outbox, enum control_type type, unsigned rank,
		      const char *text)
{
	struct buf frame = { 0 };

	control_put(&frame, type, rank, text, strlen(text));
	outbox_send(outbox, &frame);
}

void outbox_send_number(struct outbox *outbox, enum control_type type, unsigned rank,
			uint64_t number)
{
	struct buf frame = { 0 };

	control_put_number(&frame, type, rank, number);
	outbox_send(outbox, &frame);
}

void outbox_send_chunk(struct outbox *outbox, unsigned rank, const struct control_chunk *chunk)
{
	const double longest_wait_s = 86400;
	struct buf frame = { 0 };

	control_put_chunk(&frame, rank, chunk);
	outbox_wait(outbox, OUTBOX_FILE_BYTES, clock_now() + longest_wait_s);
	outbox_send(outbox, &frame);
}

void outbox_wait(struct outbox *outbox, size_t bytes, double deadline)
{
	pthread_mutex_lock(&outbox->lock);
	while (outbox->queue.length + outbox->being_written > bytes && !outbox->closed &&
	       thread_wait(&outbox->changed, &outbox->lock, deadline))
		;
	pthread_mutex_unlock(&outbox->lock);
}

void outbox_outlive(struct outbox *outbox)
{
	pthread_mutex_lock(&outbox->lock);
	outbox->outlives = true;
	pthread_mutex_unlock(&outbox->lock);
}

void outbox_close(struct outbox *outbox)
{
	pthread_mutex_lock(&outbox->lock);
	outbox->outlives = outbox->closed = true;
	pthread_cond_broadcast(&outbox->changed);
	pthread_mutex_unlock(&outbox->lock);
}

void outbox_drop_files(struct outbox *outbox)
{
	struct control_reader reader = { 0 };
	struct control_frame frame;
	struct buf rest = { 0 };

	pthread_mutex_lock(&outbox->lock);
	reader.in = outbox->queue;
	while (control_next(&reader, &frame, IGNORE_ERROR) > 0)
		if (frame.type != CONTROL_FILE && frame.type != CONTROL_FILES_END)
			control_put(&rest, frame.type, frame.rank, frame.payload, frame.length);
	outbox->queue = rest;
	pthread_cond_broadcast(&outbox->changed);
	pthread_mutex_unlock(&outbox->lock);
	control_reader_release(&reader);
}
