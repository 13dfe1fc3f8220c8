/* Rows of tables: several files as one table, and a table as two. */
#include "runtime/data/table/frame_rows.h"

#include <string.h>

#include "lib/base/memory.h"
#include "runtime/data/table/frame.h"

void frame_reserve(struct frame *frame, size_t capacity)
{
	if (capacity <= frame->capacity)
		return;
	frame->capacity = capacity;
	frame->x = xrealloc(frame->x, capacity, frame->numbers * sizeof(*frame->x));
	frame->cells = xrealloc(frame->cells, capacity, frame->words * sizeof(*frame->cells));
	frame->labels = xrealloc(frame->labels, capacity, sizeof(*frame->labels));
	frame->groups = xrealloc(frame->groups, capacity, sizeof(*frame->groups));
	frame->lines = xrealloc(frame->lines, capacity, sizeof(*frame->lines));
	if (frame->paths)
		frame->paths = xrealloc(frame->paths, capacity, sizeof(*frame->paths));
}

void frame_copy_row(struct frame *to, size_t row, const struct frame *from, size_t i)
{
	size_t numbers = from->numbers, words = from->words;

	memmove(to->x + row * numbers, from->x + i * numbers, numbers * sizeof(*to->x));
	memmove(to->cells + row * words, from->cells + i * words, words * sizeof(*to->cells));
	to->labels[row] = from->labels[i];
	to->groups[row] = from->groups[i];
	to->lines[row] = from->lines[i];
	if (to->paths)
		to->paths[row] = frame_path(from, i);
}

static void name_paths(struct frame *frame)
{
	if (frame->paths)
		return;
	frame->paths = xcalloc(frame->capacity, sizeof(*frame->paths));
	for (size_t i = 0; i < frame->count; i++)
		frame->paths[i] = frame->path;
}

void frame_join(struct frame *frame, struct frame *more)
{
	if (!frame->columns) {
		*frame = *more;
		*more = (struct frame){ 0 };
		return;
	}
	name_paths(frame);
	frame_reserve(frame, frame->count + more->count);
	for (size_t i = 0; i < more->count; i++)
		frame_copy_row(frame, frame->count++, more, i);
	frame->texts = xgrow(frame->texts, frame->text_count, sizeof(*frame->texts));
	frame->texts[frame->text_count++] = more->text;
	more->text = (struct buf){ 0 };
	frame_release(more);
}

void frame_split(struct frame *frame, const bool *held, struct frame *out)
{
	size_t kept = 0, count = 0;

	for (size_t i = 0; i < frame->count; i++)
		count += held[i];
	*out = (struct frame){ .path = frame->path,
			       .width = frame->width,
			       .numbers = frame->numbers,
			       .words = frame->words,
			       .decimal = frame->decimal };
	out->columns = xcalloc(frame->width, sizeof(*out->columns));
	memcpy(out->columns, frame->columns, frame->width * sizeof(*out->columns));
	frame_reserve(out, count);
	if (frame->paths)
		name_paths(out);
	for (size_t i = 0; i < frame->count; i++) {
		if (held[i])
			frame_copy_row(out, out->count++, frame, i);
		else
			frame_copy_row(frame, kept++, frame, i);
	}
	frame->count = kept;
}
