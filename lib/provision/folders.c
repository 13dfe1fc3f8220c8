/* Finds the directories that hosts need even though none of their files is sent. A program would
 * mistake some for a checkpoint, a downloaded data set or a Python package. These are deferred:
 * dstrain/_work_copy.py creates them when the program writes to them. */
#define _GNU_SOURCE /* DT_DIR */
#include "lib/provision/folders.h"

#include <dirent.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/file_rules.h"
#include "lib/protocol/output_names.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/program_inputs.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"

enum { MOST_FOLDERS = 5000, FOLDER_ENTRIES = 5000, MOST_ENTRIES = 50000 };

struct subfolder {
	char *name;	  /* "" or "a/b/" */
	bool is_nested;	  /* its parent is ignored */
	bool is_deferred; /* the children of an ignored directory inherit this */
	bool is_closed;	  /* it is not searched */
};

struct search {
	struct file_rules sent, shared;
	struct subfolder *queue;
	size_t count, entries;
};

/* Queues the subdirectories, and returns true if the directory has any entry. */
static bool read_folder(struct search *search, const char *below, bool is_ignored)
{
	SCOPED_FREE char *path = path_join(search->sent.root, below);
	SCOPED_DIR DIR *dir = search->entries < MOST_ENTRIES ? opendir(path) : NULL;
	size_t count = 0;

	for (struct dirent *entry; dir && count < FOLDER_ENTRIES && (entry = readdir(dir));) {
		SCOPED_FREE char *name = xasprintf("%s%s/", below, entry->d_name);
		SCOPED_FREE char *whole = path_join(path, entry->d_name);
		bool is_closed = entry->d_type == DT_LNK || entry->d_name[0] == '.';

		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		count++;
		if (entry->d_type != DT_REG && search->count < MOST_FOLDERS && folder_is(whole) &&
		    file_rules_for_name(&search->shared, name) != FILE_SKIP)
			ARRAY_APPEND(search->queue, search->count,
				     (struct subfolder){ xstrdup(name), is_ignored,
							 .is_closed = is_closed });
	}
	search->entries += count;
	return !dir || count > 0;
}

static bool misleads(const char *root, const struct subfolder *folder)
{
	SCOPED_FREE char *module = xasprintf("%s/%s__init__.py", root, folder->name);
	struct output_number number;

	return folder->is_nested || (folder->name[0] && file_exists(module)) ||
	       (output_number_find(&number, folder->name) && number.is_labelled);
}

/* Searches breadth first. `name` is the root's name in the working directory. */
static void put_tree(struct buf *archive, struct buf *deferred, const char *root, const char *name,
		     enum file_route route)
{
	struct search search = { .sent = file_rules_open(root, route, false),
				 .shared = file_rules_open(root, FILE_SHARING, true) };

	ARRAY_APPEND(search.queue, search.count, (struct subfolder){ .name = xstrdup("") });
	for (size_t i = 0; i < search.count; i++) {
		struct subfolder folder = search.queue[i];
		SCOPED_FREE char *there = xasprintf("./%s/%s", name, folder.name);
		bool is_ignored = file_rules_for_name(&search.sent, folder.name) != FILE_SEND;
		size_t child = search.count;

		if (folder.is_closed ||
		    (read_folder(&search, folder.name, is_ignored) && misleads(root, &folder)))
			folder.is_deferred = true;
		for (; child < search.count; child++)
			search.queue[child].is_deferred = folder.is_deferred && is_ignored;
		if (folder.is_deferred)
			buf_add(deferred, there, strlen(there) + 1);
		else
			snapshot_put(archive,
				     &(struct snapshot_entry){ there, SNAPSHOT_FOLDER, "", 0 });
		free(folder.name);
	}
	free(search.queue);
	file_rules_release(&search.sent);
	file_rules_release(&search.shared);
}

void folders_put(struct buf *archive, const char *path, const struct program_inputs *inputs)
{
	SCOPED_BUF struct buf deferred = { 0 };
	char list[] = ".dstrain-folders";

	put_tree(archive, &deferred, path, "", FILE_UPLOAD);
	for (size_t i = 0; i < inputs->count; i++) {
		for (size_t k = 0; k < inputs->entries[i].matches.count; k++) {
			const char *input = inputs->entries[i].matches.names[k];
			SCOPED_FREE char *name =
				folder_is(input) ? program_inputs_name(inputs, input) : NULL;

			if (name)
				put_tree(archive, &deferred, input, name, FILE_INPUT);
		}
	}
	snapshot_put(archive, &(struct snapshot_entry){ list, SNAPSHOT_FILE, buf_text(&deferred),
							deferred.length });
}
