/* The limit on outputs that no pattern selects: which files stay on the hosts, and the effects. */
#include "lib/provision/outputs/output_limit.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/protocol/output_names.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/outputs/output_host.h"
#include "lib/rundir/layout.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define SAVE_NS 3600000000000 /* longest duration of one save */
#define DEFAULT_LIMIT                                                              \
	(UINT64_C(10) << 30) /* a stored recipe does not show whether it was given \
			      */

enum { MOST_FILES = 10000, MODEL_FILES = 1000 };

struct candidate {
	struct output_file *file;
	enum { MODEL, OTHER, NEVER_RESTORED } priority;
};

static int compare_candidates(const void *a, const void *b)
{
	const struct candidate *one = a, *other = b;

	if (one->priority != other->priority)
		return one->priority < other->priority ? -1 : 1;
	if (one->file->modified_ns != other->file->modified_ns)
		return one->file->modified_ns > other->file->modified_ns ? -1 : 1;
	return strcmp(other->file->name, one->file->name);
}

/* True if a file of host `index` is fetched, or is the first source of a copy that stays. */
static bool needs_room(const struct output_round *round, size_t index,
		       const struct output_file *file, const struct output_files *copies)
{
	if (file->flags & OUTPUT_WANTED)
		return true;
	for (size_t i = 0; i < round->count; i++) {
		const struct output_file *other =
			output_files_find(&round->hosts[i].listed, file->name);

		if (other &&
		    ((other->flags & (OUTPUT_WANTED | OUTPUT_OVERRULED)) == OUTPUT_WANTED ||
		     (i < index && output_file_same(other, file))))
			return false;
	}
	return output_file_same(file, output_files_find(copies, file->name));
}

/* Every host keeps its version. */
static void leave(const struct output_round *round, const char *name)
{
	for (size_t i = 0; i < round->count; i++) {
		struct output_file *file = output_files_find(&round->hosts[i].listed, name);

		if (file)
			file->flags = (file->flags & ~(uint32_t)OUTPUT_WANTED) | OUTPUT_LEFT;
	}
}

/* Finds a file of the newest numbered checkpoint, and the newest model without a number. */
static void find_newest(const struct output_file *newest[2], const struct output_files *state)
{
	for (const struct output_file *file = state->entries; file < state->entries + state->count;
	     file++) {
		struct output_number number;
		const struct output_file **own =
			&newest[output_number_find(&number, file->name) && number.is_labelled];

		if (!(file->flags & OUTPUT_DOUBTFUL) && output_is_state(file->name) &&
		    (!*own || file->modified_ns >= (*own)->modified_ns))
			*own = file;
	}
}

/* A model is of no use without the other files of its directory, such as shards and settings. */
static bool is_exempt(const struct output_file *file, const struct output_file *newest[2],
		      size_t *count)
{
	struct output_number number = { 0 };
	bool is_numbered = output_number_find(&number, file->name);

	if (file->flags & (OUTPUT_OVERRULED | OUTPUT_DOUBTFUL))
		return false;
	if (number.is_labelled)
		return newest[1] && output_same_checkpoint(file->name, newest[1]->name);
	if (!newest[0] || (is_numbered && file->flags & OUTPUT_LOOSE))
		return false;
	if (!output_is_state(file->name) || file->modified_ns + SAVE_NS < newest[0]->modified_ns)
		return output_same_directory(file->name, newest[0]->name) &&
		       strchr(file->name, '/') && !is_numbered && ++*count <= MODEL_FILES;
	return !is_numbered ? ++*count <= MODEL_FILES
			    : output_same_checkpoint(file->name, newest[0]->name) ||
				      path_has_suffix(file->name, ".distcp");
}

void output_limit_apply(const struct output_round *round, const struct output_files *copies,
			const struct output_files *state)
{
	const struct output_file *newest[2] = { NULL };
	SCOPED_FREE struct candidate *all = NULL;
	size_t count = 0, places = MOST_FILES, exempt = 0;
	uint64_t room = round->limit;

	if (round->limit == DEFAULT_LIMIT || round->exempts)
		find_newest(newest, state);
	for (size_t i = 0; i < round->count; i++) {
		for (size_t k = 0; k < round->hosts[i].listed.count; k++) {
			struct output_file *file = &round->hosts[i].listed.entries[k];
			struct candidate next = { file,
						  output_is_model(file->name) ? MODEL : OTHER };

			if (file->flags & (OUTPUT_OVERRULED | OUTPUT_DOUBTFUL))
				next.priority = NEVER_RESTORED;
			if (needs_room(round, i, file, copies))
				ARRAY_APPEND(all, count, next);
		}
	}
	if (count)
		qsort(all, count, sizeof(*all), compare_candidates);
	for (size_t i = 0; i < count; i++) {
		struct output_file *file = all[i].file;

		if (file->flags & OUTPUT_LEFT || is_exempt(file, newest, &exempt))
			continue;
		if (places && file->size <= room) {
			places--;
			room -= file->size;
		} else if (all[i].priority == NEVER_RESTORED) {
			file->flags = (file->flags & ~(uint32_t)OUTPUT_WANTED) | OUTPUT_LEFT;
		} else {
			leave(round, file->name);
		}
	}
}

static void report_host(const struct output_round *round, const struct output_host *host,
			struct buf *list)
{
	const struct output_file *largest = NULL;
	uint64_t bytes = 0;
	size_t count = 0;

	for (size_t i = 0; i < host->known.count; i++) {
		const struct output_file *file = &host->known.entries[i];

		if (!(file->flags & OUTPUT_LEFT))
			continue;
		buf_addf(list, "%s:%s/%s\n", host->name, host->root, file->name);
		largest = largest && largest->size >= file->size ? largest : file;
		bytes += file->size;
		count++;
	}
	if (largest)
		log_warn("%s: %zu file%s (%s), such as '%s', did not fit within outputs_limit (%s, "
			 "%d "
			 "files) and remain%s in '%s'; copy what you need with scp before `dstrain "
			 "clean`; '%s/" RUNDIR_LEFT "' has the list",
			 host->name, count, count == 1 ? "" : "s",
			 units_show_bytes((double)bytes).text, largest->name,
			 units_show_bytes((double)round->limit).text, MOST_FILES,
			 count == 1 ? "s" : "", host->root, round->run_dir);
}

void output_limit_report(const struct output_round *round)
{
	SCOPED_FREE char *path = path_join(round->run_dir, RUNDIR_LEFT);
	SCOPED_BUF struct buf list = { 0 };
	struct error err;

	for (size_t i = 0; i < round->count; i++)
		if (round->hosts[i].session->ssh)
			report_host(round, &round->hosts[i], &list);
	if (!list.length)
		unlink(path);
	else if (file_write(path, list.data, list.length, &err) < 0)
		log_warn("%s", err.text);
}

/* Hosts that each download a data set have files of one size, but of different times. */
static bool is_everywhere(const struct output_round *before, const struct output_round *next,
			  const struct output_file *file)
{
	for (size_t i = 0; i < next->count; i++) {
		const struct output_file *own = NULL;

		for (size_t k = 0; k < before->count; k++)
			if (strcmp(before->hosts[k].name, next->hosts[i].name) == 0)
				own = output_files_find(&before->hosts[k].known, file->name);
		if (!own || !(own->flags & OUTPUT_LEFT) || own->size != file->size ||
		    (output_is_model(file->name) && !output_file_same(own, file)))
			return false;
	}
	return true;
}

/* True if a checkpoint has been copied, and the file is no later one. */
static bool is_outdated(const struct output_file *file, const struct output_files *models)
{
	for (size_t i = 0; i < models->count; i++)
		if (!output_is_state(file->name) ||
		    (models->entries[i].modified_ns >= file->modified_ns &&
		     (!output_is_model(file->name) ||
		      output_same_series(file->name, models->entries[i].name))))
			return true;
	return false;
}

/* Returns a file that prevents the start, or NULL. Sets *minor if another one differs. */
static const char *find_obstacle(const struct output_round *before, const struct output_round *next,
				 const struct output_host *host, const char **minor)
{
	SCOPED(output_files_release) struct output_files copies = { 0 }, models = { 0 };
	const char *obstacle = NULL;

	backup_newest(before->backup, &copies, IGNORE_ERROR);
	for (size_t i = 0; i < copies.count; i++)
		if (output_is_state(copies.entries[i].name))
			output_files_add(&models, &copies.entries[i]);
	for (size_t i = 0; i < host->known.count && !obstacle; i++) {
		const struct output_file *file = &host->known.entries[i];
		const struct output_file *copy = output_files_find(&copies, file->name);

		if ((file->flags & (OUTPUT_LEFT | OUTPUT_OVERRULED | OUTPUT_DOUBTFUL)) !=
			    OUTPUT_LEFT ||
		    output_file_same(file, copy) || (!copy && is_everywhere(before, next, file)))
			continue;
		*(is_outdated(file, &models) ? minor : &obstacle) = file->name;
	}
	return obstacle;
}

int output_limit_check(const struct output_round *before, const struct output_round *next,
		       struct error *err)
{
	for (size_t i = 0; i < before->count; i++) {
		const struct output_host *host = &before->hosts[i];
		const char *minor = NULL;
		const char *name = output_host_has(host, OUTPUT_LEFT)
					   ? find_obstacle(before, next, host, &minor)
					   : NULL;

		if (name)
			return error_set(
				err,
				"cannot give all hosts the same files: '%s' on %s did not fit "
				"within outputs_limit; resume with that host and a higher limit, "
				"as in `dstrain resume %s --set outputs_limit=100GiB`, or name "
				"the checkpoints in `outputs`",
				name, host->name, shell_path(before->run_dir).text);
		if (minor)
			log_warn("%s: the other hosts start without its files that did not fit "
				 "within outputs_limit, such as '%s'",
				 host->name, minor);
	}
	return 0;
}
