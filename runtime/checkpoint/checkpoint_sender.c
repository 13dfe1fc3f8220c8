/* Sends a rank's part of a checkpoint to the orchestrator. */
#include "runtime/checkpoint/checkpoint_sender.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/protocol/backup_store.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "runtime/checkpoint/outbox.h"

#define LONGEST_WAIT_S 86400.0 /* limits any wait for the orchestrator */

size_t checkpoint_file_bytes(const struct checkpoint_file *file)
{
	size_t bytes = file->head.length + file->spool.length;

	for (size_t i = 0; i < file->arrays.count; i++)
		bytes += file->arrays.entries[i].count * sizeof(float);
	return bytes;
}

void checkpoint_file_release(struct checkpoint_file *file)
{
	free(file->name);
	buf_release(&file->head);
	checkpoint_arrays_release(&file->arrays);
	state_spool_release(&file->spool);
}

/* Queues the next bytes of a file, in chunks. */
static void send_bytes(struct checkpoint_sender *sender, struct control_chunk *chunk,
		       const void *bytes, size_t length)
{
	for (size_t done = 0; done < length; done += chunk->length) {
		chunk->bytes = (const char *)bytes + done;
		chunk->length = numbers_min(length - done, CONTROL_CHUNK);
		outbox_send_chunk(sender->outbox, sender->rank, chunk);
		chunk->offset += chunk->length;
	}
}

/* After a failure, an empty chunk makes the orchestrator reject the checkpoint as incomplete. */
static void send_spool(struct checkpoint_sender *sender, struct control_chunk *chunk,
		       const struct state_spool *spool)
{
	SCOPED_BUF struct buf piece = { 0 };
	struct error err;
	size_t at = 0;

	for (; at < spool->length && state_spool_read(spool, at, &piece, &err) == 0;
	     at += piece.length)
		send_bytes(sender, chunk, piece.data, piece.length);
	if (at == spool->length)
		return;
	log_warn("%s", err.text);
	chunk->bytes = "";
	chunk->length = 0;
	outbox_send_chunk(sender->outbox, sender->rank, chunk);
}

/* A frame carries as many runs as fit. */
static void send_item(struct checkpoint_sender *sender, struct control_chunk chunk,
		      const struct selection_item *item, const float *x)
{
	for (size_t done = 0, count; done < item->count; done += count) {
		struct placement_ranges next =
			selection_next(item, done, CONTROL_CHUNK / sizeof(*x));

		count = next.count * next.length;
		chunk.offset = next.first * sizeof(*x);
		chunk.run = next.count > 1 ? next.length * sizeof(*x) : 0;
		chunk.stride = next.stride * sizeof(*x);
		send_bytes(sender, &chunk, x + done, count * sizeof(*x));
	}
}

static void send_file(struct checkpoint_sender *sender, const struct checkpoint_file *file)
{
	struct control_chunk chunk = { .step = sender->step,
				       .name = file->name,
				       .size = file->size };

	send_bytes(sender, &chunk, file->head.data, file->head.length);
	for (size_t i = 0; i < file->arrays.count; i++) {
		const struct safetensor *entry = &file->arrays.entries[i];

		if (file->arrays.selection.count)
			send_item(sender, chunk, &file->arrays.selection.items[i], entry->x);
		else
			send_bytes(sender, &chunk, entry->x,
				   numbers_min(entry->count * sizeof(float),
					       chunk.size - chunk.offset));
	}
	send_spool(sender, &chunk, &file->spool);
}

/* Returns -1 with errno set. */
static int write_file(int fd, const struct checkpoint_file *file, char hex[DIGEST_HEX])
{
	struct digest *digest = digest_begin();
	int status = file_write_all(fd, file->head.data, file->head.length);

	digest_add(digest, file->head.data, file->head.length);
	for (size_t i = 0; i < file->arrays.count && status == 0; i++) {
		const struct safetensor *entry = &file->arrays.entries[i];

		digest_add(digest, entry->x, entry->count * sizeof(float));
		status = file_write_all(fd, entry->x, entry->count * sizeof(float));
	}
	digest_end(digest, hex);
	return status < 0 ? -1 : fsync(fd);
}

/* Returns false if the file must be sent instead. */
static bool store_file(struct checkpoint_sender *sender, const struct checkpoint_file *file)
{
	SCOPED_FREE char *temporary = path_join(sender->store, file->name), *object = NULL;
	int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	char digest[DIGEST_HEX];
	struct control_chunk chunk = { .step = sender->step,
				       .name = file->name,
				       .size = file->size,
				       .bytes = digest,
				       .length = sizeof(digest) };

	if (fd >= 0 && write_file(fd, file, digest) == 0)
		object = backup_store_object(sender->store, digest);
	chunk.is_stored = object && rename(temporary, object) == 0;
	if (chunk.is_stored) {
		outbox_send_chunk(sender->outbox, sender->rank, &chunk);
	} else {
		SCOPED_FREE char *warning =
			xasprintf("cannot write checkpoints to '%s': %s; sending them directly",
				  sender->store, strerror(errno));

		outbox_send_text(sender->outbox, CONTROL_WARNING, sender->rank, warning);
		unlink(temporary);
	}
	file_close(&fd);
	return chunk.is_stored;
}

static void drop_files(struct checkpoint_sender *sender)
{
	for (size_t i = 0; i < sender->count; i++)
		checkpoint_file_release(&sender->files[i]);
	free(sender->files);
	free(sender->copy);
	sender->files = NULL;
	sender->copy = NULL;
	sender->count = 0;
}

/* Runs on a thread of its own, or on the caller's. */
static void *send_all(void *arg)
{
	struct checkpoint_sender *sender = arg;

	if (sender->store)
		backup_store_create(sender->store, IGNORE_ERROR);
	for (size_t i = 0; i < sender->count; i++)
		if (!sender->store || !store_file(sender, &sender->files[i]))
			send_file(sender, &sender->files[i]);
	drop_files(sender);
	outbox_send_number(sender->outbox, CONTROL_FILES_END, sender->rank, sender->step);
	return NULL;
}

/* Copies all arrays if as much memory stays free after every rank of the host has done so. */
static bool copy_arrays(struct checkpoint_sender *sender, size_t bytes)
{
	struct limit_memory memory = limit_memory();
	float *next;

	if (memory.available_bytes / (sender->neighbours + 2) < bytes ||
	    memory.process_available_bytes / 2 < bytes)
		return false;
	next = sender->copy = xmalloc(bytes);
	for (size_t i = 0; i < sender->count; i++) {
		struct checkpoint_arrays *arrays = &sender->files[i].arrays;

		for (size_t k = 0; k < arrays->count; k++) {
			struct safetensor *entry = &arrays->entries[k];

			if (entry->count)
				memcpy(next, entry->x, entry->count * sizeof(*next));
			entry->x = next;
			next += entry->count;
		}
	}
	return true;
}

/* Moves the arrays of each file to its spool. After a failure, the rest stay where they are. */
static bool spool_arrays(struct checkpoint_sender *sender)
{
	for (size_t i = 0; i < sender->count; i++) {
		struct checkpoint_file *file = &sender->files[i];
		struct error err;

		for (size_t k = 0; k < file->arrays.count; k++) {
			const struct safetensor *entry = &file->arrays.entries[k];

			if (state_spool_add(&file->spool, entry->x, entry->count * sizeof(float),
					    &err) < 0) {
				state_spool_release(&file->spool);
				return false;
			}
		}
		checkpoint_arrays_release(&file->arrays);
	}
	return true;
}

void checkpoint_sender_begin(struct checkpoint_sender *sender, size_t step)
{
	checkpoint_sender_end(sender);
	outbox_wait(sender->outbox, CONTROL_CHUNK, clock_now() + LONGEST_WAIT_S);
	sender->step = step;
}

void checkpoint_sender_add(struct checkpoint_sender *sender, const struct checkpoint_file *file)
{
	struct checkpoint_file added = *file;

	if (!added.size)
		added.size = checkpoint_file_bytes(file);
	ARRAY_APPEND(sender->files, sender->count, added);
}

void checkpoint_sender_send(struct checkpoint_sender *sender, bool continues)
{
	size_t bytes = 0;

	for (size_t i = 0; i < sender->count; i++)
		bytes += checkpoint_file_bytes(&sender->files[i]) - sender->files[i].head.length;
	/* A small checkpoint needs no thread, and arrives before the reports of later steps. */
	if (continues && bytes > OUTBOX_FILE_BYTES &&
	    (sender->spools ? spool_arrays(sender) : copy_arrays(sender, bytes)))
		sender->threaded = pthread_create(&sender->thread, NULL, send_all, sender) == 0;
	if (!sender->threaded)
		send_all(sender);
}

void checkpoint_sender_end(struct checkpoint_sender *sender)
{
	if (sender->threaded)
		pthread_join(sender->thread, NULL);
	sender->threaded = false;
	drop_files(sender); /* those of a checkpoint that failed before it was sent */
}
