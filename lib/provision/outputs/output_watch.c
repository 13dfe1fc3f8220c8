/* Waits for a pause between a program's saves. */
#include "lib/provision/outputs/output_watch.h"

#include <ctype.h>
#include <math.h>

#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/output_names.h"
#include "lib/provision/outputs/output_save.h"

#define QUIET_S	   2.0
#define SETTLED_S  10.0	 /* an asynchronous save pauses for less while steps continue */
#define PATIENCE_S 120.0 /* for a program that takes no step */

enum { FEW_SAVES = 3, MANY_SAVES = 10 };

/* Returns what the file shares with its versions in other saves, but not with other shards. Small
 * files are grouped by their directory and extension. Caller frees. */
static char *kind_of(const struct output_file *file)
{
	const char *name = file->name, *base = path_base(name), *dot = strrchr(base, '.');
	struct output_number number;
	bool is_numbered = output_number_find(&number, name) && !number.is_directory;
	struct buf kind = { 0 };

	for (const char *at = name; *at; at++) {
		if (at == base && dot && !output_is_weighty(file))
			at = dot;
		if (!isdigit((unsigned char)*at) || (at >= base && !is_numbered))
			buf_add(&kind, isprint((unsigned char)*at) ? at : "?", 1);
	}
	return buf_take(&kind);
}

/* A file that changes far more often than the checkpoints is a log, whatever its name. */
static void count_change(struct output_watch *watch, const struct output_file *file,
			 const char *kind, double now)
{
	uint64_t count = json_get_count(watch->changes, kind, 0) + 1;
	bool is_weighty = output_is_weighty(file);

	if (is_weighty && file->flags & OUTPUT_OPEN && now < watch->began + PATIENCE_S)
		return;
	json_add_count(watch->changes, kind, count);
	if (is_weighty && !(file->flags & OUTPUT_OPEN))
		watch->saves = count > watch->saves ? count - 1 : watch->saves;
	else if (!output_is_model(file->name) && count > FEW_SAVES * (watch->saves + 1) &&
		 now > watch->began + SETTLED_S)
		json_add_bool(watch->restless, kind, true);
}

static bool find_changes(struct output_watch *watch, struct output_files *state, double now)
{
	SCOPED_JSON struct json *counted = json_object_new();
	bool has_removal = false;

	for (struct output_file *file = state->entries; file < state->entries + state->count;
	     file++) {
		const struct output_file *was = output_files_find(&watch->last, file->name);
		SCOPED_FREE char *kind = file->flags & OUTPUT_LOOSE ? NULL : kind_of(file);

		if (kind && json_get(watch->restless, kind))
			file->flags |= OUTPUT_LOOSE;
		if (file->flags & OUTPUT_LOOSE || json_get(counted, kind) ||
		    (output_file_same(file, was) && !((file->flags ^ was->flags) & OUTPUT_OPEN)))
			continue;
		json_add_bool(counted, kind, true);
		count_change(watch, file, kind, now);
	}
	for (size_t i = 0; i < watch->last.count; i++)
		has_removal |= !(watch->last.entries[i].flags & OUTPUT_LOOSE) &&
			       !output_files_find(state, watch->last.entries[i].name);
	output_files_release(&watch->last);
	watch->last = output_files_copy(state);
	return has_removal || json_size(counted) > 0;
}

/* The files of all hosts were unchanged from the end of one listing to the start of a later one. */
enum output_pause output_watch_update(struct output_watch *watch,
				      const struct output_listing *listing)
{
	double pause_s;
	bool has_stepped;

	if (!watch->restless)
		watch->restless = json_object_new();
	if (!watch->changes) {
		watch->changes = json_object_new();
		watch->began = listing->began;
	}
	if (find_changes(watch, listing->state, listing->ended))
		watch->changed = listing->ended;
	pause_s = listing->began - watch->changed;
	watch->longest_s = fmax(watch->longest_s, fmin(pause_s, listing->began - watch->began));
	watch->quiet_s = watch->saves < FEW_SAVES ? QUIET_S : fmin(watch->longest_s / 2, QUIET_S);
	if (pause_s <= watch->quiet_s) {
		watch->step = listing->step;
		return OUTPUT_CHANGING;
	}
	has_stepped = listing->step > watch->step;
	if (pause_s > (has_stepped ? SETTLED_S : PATIENCE_S) ||
	    (watch->saves >= MANY_SAVES && pause_s > watch->longest_s / 2))
		return OUTPUT_OVER;
	if (listing->is_first && listing->step && !has_stepped && watch->saves < FEW_SAVES)
		return OUTPUT_CHANGING;
	return OUTPUT_PAUSED;
}

void output_watch_reset(struct output_watch *watch)
{
	json_free(TAKE(watch->changes));
	watch->longest_s = 0;
	watch->saves = 0;
}

void output_watch_release(struct output_watch *watch)
{
	output_files_release(&watch->last);
	json_free(watch->restless);
	json_free(watch->changes);
	*watch = (struct output_watch){ 0 };
}
