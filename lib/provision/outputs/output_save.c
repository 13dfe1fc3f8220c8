/* Finds the unfinished parts of a save, by comparison with earlier ones. */
#include "lib/provision/outputs/output_save.h"

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/output_names.h"
#include "lib/provision/backup/backup_env.h"
#include "lib/provision/outputs/output_flags.h"

#define TOGETHER_S 2.0 /* files that end so close to each other may end in either order */

enum {
	JITTER_BYTES = 1024, /* difference in size between complete versions of a checkpoint */
	TRIES = 4,	     /* numbered checkpoints that are examined, from the newest */
};

bool output_is_weighty(const struct output_file *file)
{
	return !(file->flags & (OUTPUT_LOOSE | OUTPUT_INNER_LINK)) &&
	       (file->size >= OUTPUT_SMALL_BYTES || output_is_state(file->name));
}

const struct output_file *output_save_newest(const struct output_files *files, unsigned flags)
{
	const struct output_file *newest = NULL;

	for (const struct output_file *file = files->entries; file < files->entries + files->count;
	     file++)
		if ((file->flags & (flags | OUTPUT_DOUBTFUL)) == flags &&
		    (!newest || file->modified_ns >= newest->modified_ns) &&
		    output_is_weighty(file))
			newest = file;
	return newest;
}

static double time_of(const struct output_file *file)
{
	return (double)file->modified_ns * 1e-9;
}

/* Not every save writes these. */
static bool is_occasional(const struct output_file *file)
{
	return file->flags & OUTPUT_LOOSE || strstr(path_base(file->name), "best");
}

/* True if the file is part of a new numbered checkpoint, and so replaces nothing. */
static bool is_added(const struct output_save *save, const struct output_file *file)
{
	struct output_number number;

	return output_number_find(&number, file->name) &&
	       !output_files_find(save->base, file->name);
}

static bool is_pointer(const struct output_file *file)
{
	return file->size < JITTER_BYTES &&
	       (file->flags & OUTPUT_INNER_LINK || strstr(path_base(file->name), "last") ||
		strstr(path_base(file->name), "latest"));
}

/* Flags the changed files that are of no use without `part`. */
static void doubt_with(const struct output_save *save, const struct output_file *part)
{
	bool is_numbered = is_added(save, part);

	for (size_t i = 0; i < save->state->count; i++) {
		struct output_file *file = &save->state->entries[i];
		bool belongs;

		if (!(file->flags & OUTPUT_WANTED))
			continue;
		if (save->lacks_writer)
			belongs = !(file->flags & OUTPUT_LOOSE) || is_pointer(file) ||
				  is_added(save, file);
		else if (is_numbered)
			belongs = output_same_checkpoint(file->name, part->name) ||
				  (is_pointer(file) && file->modified_ns >= part->modified_ns &&
				   (!save->is_over || time_of(file) < time_of(part) + TOGETHER_S));
		else
			belongs = !(file->flags & OUTPUT_LOOSE) && !is_added(save, file) &&
				  (output_same_directory(file->name, part->name) ||
				   (output_is_weighty(file) && output_is_weighty(part)));
		if (belongs)
			file->flags |= OUTPUT_DOUBTFUL;
	}
}

/* A file of an unknown format that was cut short is smaller than its previous version. */
static bool has_shrunk(const struct output_save *save, const struct output_file *file,
		       const struct output_file *before)
{
	return before && !(file->flags & (OUTPUT_COMPLETE | OUTPUT_INNER_LINK)) &&
	       file->size + numbers_min(before->size / 2, JITTER_BYTES) < before->size &&
	       (!save->runs || file->flags & OUTPUT_RECENT);
}

/* A file that stays open or broken, and has never been whole, holds up no other for long. */
static void doubt_broken(const struct output_save *save)
{
	for (size_t i = 0; i < save->state->count; i++) {
		struct output_file *file = &save->state->entries[i];
		const struct output_file *before = output_files_find(save->base, file->name);
		bool is_open =
			save->runs && file->flags & OUTPUT_OPEN && !output_is_log(file->name);

		if ((file->flags & (OUTPUT_WANTED | OUTPUT_DOUBTFUL)) != OUTPUT_WANTED ||
		    !(is_open || file->flags & OUTPUT_TRUNCATED || has_shrunk(save, file, before)))
			continue;
		if (!(file->flags & OUTPUT_LOOSE) &&
		    (!save->is_over ||
		     (output_is_weighty(file) && (before || is_added(save, file)))))
			doubt_with(save, file);
		file->flags |= OUTPUT_DOUBTFUL;
	}
}

/* Returns a file of the checkpoint that precedes that of `part`, or NULL. */
static const struct output_file *find_previous(const struct output_files *files, const char *part,
					       const struct output_number *own)
{
	const struct output_file *previous = NULL;
	struct output_number number;
	uint64_t highest = 0;

	for (const struct output_file *file = files->entries; file < files->entries + files->count;
	     file++) {
		if (strncmp(file->name, part, own->start) != 0 ||
		    !output_number_find(&number, file->name) || number.start != own->start ||
		    number.value >= own->value || number.value < highest)
			continue;
		highest = number.value;
		previous = file;
	}
	return previous;
}

/* Returns the counterpart of `old` in the checkpoint of `part`, or NULL. */
static const struct output_file *find_counterpart(const struct output_files *state, const char *old,
						  const char *part, const struct output_number *own)
{
	struct output_number number = { 0 };
	SCOPED_FREE char *name = NULL;

	output_number_find(&number, old);
	name = xasprintf("%.*s%s", (int)own->end, part, old + number.end);
	if (own->is_directory && number.is_directory && output_files_find(state, name))
		return output_files_find(state, name);
	for (size_t i = 0; i < state->count; i++)
		if (output_same_series(state->entries[i].name, old) &&
		    output_same_checkpoint(state->entries[i].name, part) &&
		    (!number.is_directory ||
		     strcmp(path_base(state->entries[i].name), path_base(old)) == 0))
			return &state->entries[i];
	return NULL;
}

/* True if the program has ended after it completed the file and made a link, such as latest.pt. */
static bool is_published(const struct output_save *save, const char *name)
{
	const struct output_file *part = output_files_find(save->state, name);

	for (size_t i = 0; !save->runs && i < save->state->count; i++) {
		const struct output_file *link = &save->state->entries[i];

		if (link->flags & OUTPUT_INNER_LINK && link->modified_ns >= part->modified_ns &&
		    output_same_directory(name, link->name))
			return part->flags & OUTPUT_COMPLETE;
	}
	return false;
}

/* Returns 1 if the checkpoint of `part` has all files of its predecessor in `files`, 0 if not, and
 * -1 if it has no predecessor there. A short side file of a published checkpoint is flagged alone.
 */
static int compare_shape(const struct output_save *save, const struct output_files *files,
			 const char *part, const struct output_number *own)
{
	const struct output_file *previous = find_previous(files, part, own);

	for (size_t i = 0; previous && i < files->count; i++) {
		const struct output_file *old = &files->entries[i], *now;

		if (is_occasional(old) || !output_same_checkpoint(old->name, previous->name))
			continue;
		now = find_counterpart(save->state, old->name, part, own);
		if (now && !has_shrunk(save, now, old))
			continue;
		if (!now || own->is_directory || output_is_weighty(old) ||
		    !is_published(save, part))
			return 0;
		output_files_find(save->state, now->name)->flags |= OUTPUT_DOUBTFUL;
	}
	return previous ? 1 : -1;
}

/* Transformers and torch.distributed.checkpoint write these files last. */
static bool has_last_file(const struct output_files *state, const char *part,
			  const struct output_number *own)
{
	SCOPED_FREE char *trainer = xasprintf("%.*s/trainer_state.json", (int)own->end, part);
	SCOPED_FREE char *metadata = xasprintf("%.*s/.metadata", (int)own->end, part);

	return output_files_find(state, trainer) || output_files_find(state, metadata);
}

/* The predecessor on the hosts may be half removed, so the saved one is compared first. */
static bool lacks_files(const struct output_save *save, const struct output_file *part)
{
	struct output_number own = { 0 };
	int shape = -1;

	if (output_number_find(&own, part->name) && is_added(save, part)) {
		shape = compare_shape(save, save->base, part->name, &own);
		if (shape < 0)
			shape = compare_shape(save, save->state, part->name, &own);
	}
	if (shape >= 0 || !save->is_first)
		return shape == 0;
	if (save->is_stop && !save->is_sudden && output_save_newest(save->state, OUTPUT_COMPLETE))
		return false;
	if (own.is_directory)
		return !has_last_file(save->state, part->name, &own);
	return save->is_sudden && !(part->flags & OUTPUT_COMPLETE);
}

/* True if a file that was saved with or after `part` the last time has not been replaced since. */
static bool awaits_file(const struct output_save *save, const struct output_file *part)
{
	const struct output_file *before = output_files_find(save->base, part->name);

	for (size_t i = 0; before && before->flags & OUTPUT_WRITTEN && i < save->base->count; i++) {
		const struct output_file *old = &save->base->entries[i];
		const struct output_file *now = output_files_find(save->state, old->name);
		double lag_s = time_of(old) - time_of(before);
		struct output_number number;

		if (!(old->flags & OUTPUT_WRITTEN) || is_occasional(old) ||
		    (output_is_weighty(old)
			     ? lag_s < -TOGETHER_S
			     : lag_s < 0 || !output_same_directory(old->name, part->name)) ||
		    (output_number_find(&number, old->name) && number.is_labelled &&
		     !output_same_checkpoint(old->name, part->name)))
			continue;
		if (!now || output_file_same(now, old) ||
		    time_of(now) - time_of(part) < (lag_s < 0 ? lag_s : 0) - save->tolerance_s)
			return true;
	}
	return false;
}

void output_save_doubt(const struct output_save *save)
{
	bool was_saving = !save->is_over && output_save_newest(save->state, OUTPUT_WANTED);
	const struct output_file *part;

	doubt_broken(save);
	for (int i = 0; i < TRIES; i++) {
		part = output_save_newest(save->state, OUTPUT_WANTED);
		if (!part || !(save->lacks_writer || (!save->is_over && (lacks_files(save, part) ||
									 awaits_file(save, part)))))
			break;
		doubt_with(save, part);
	}
	/* If no new checkpoint remains, new links would dangle. */
	for (size_t i = 0; was_saving && !part && i < save->state->count; i++)
		if (save->state->entries[i].flags & OUTPUT_INNER_LINK &&
		    save->state->entries[i].flags & OUTPUT_WANTED)
			save->state->entries[i].flags |= OUTPUT_DOUBTFUL;
}

/* The shards of ranks have the number 0 among them, unlike most numbered checkpoints. */
void output_save_mark_spare(struct output_files *files)
{
	SCOPED_JSON struct json *latest = json_object_new(), *shards = json_object_new();
	SCOPED_FREE struct output_number *numbers = xcalloc(files->count, sizeof(*numbers));

	for (size_t i = 0; i < files->count; i++) {
		const struct output_file *file = &files->entries[i];
		bool counts = output_number_find(&numbers[i], file->name) &&
			      numbers[i].is_labelled && output_is_weighty(file);
		SCOPED_FREE char *series = xstrndup(file->name, numbers[i].start);

		if (counts && numbers[i].value >= numbers[json_get_count(latest, series, i)].value)
			json_add_count(latest, series, i);
		if (counts && numbers[i].value == 0 && !numbers[i].is_step)
			json_add_bool(shards, series, true);
	}
	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];
		SCOPED_FREE char *series = xstrndup(file->name, numbers[i].start);
		size_t k = json_get_count(latest, series, i);

		file->flags &= ~(uint32_t)BACKUP_SPARE;
		if (backup_is_beside(file->name) ||
		    (numbers[i].value < numbers[k].value && !json_get(shards, series) &&
		     file->modified_ns <= files->entries[k].modified_ns))
			file->flags |= BACKUP_SPARE;
	}
}
