/* Makes outputs of the models that a program has saved outside its working directory. The originals
 * are only read. dstrain/_work_copy.py records their paths. */
#define _DEFAULT_SOURCE /* strsep */
#include "runtime/agent/outside_models.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/copy_time.h"
#include "lib/protocol/file_rules.h"
#include "lib/protocol/output_files.h"
#include "lib/protocol/output_names.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/file.h"

enum { KEY_BYTES = 16 << 10 };

struct search {
	const char *root;
	struct output_file start;  /* has the time at which the working directory was created */
	struct output_files found; /* with absolute names, which may repeat */
	char *searched;		   /* the latest directory */
};

static bool add_if_new(struct search *search, char *path)
{
	struct output_file file = { .name = path };
	struct stat about;

	if (lstat(path, &about) < 0 || !S_ISREG(about.st_mode))
		return false;
	output_file_describe(&file, &about);
	if (file.modified_ns < search->start.modified_ns ||
	    secrecy_of_file(&(struct secret_files){ 0 }, "", path + 1, KEY_BYTES) != SECRECY_NONE)
		return false;
	output_files_add(&search->found, &file);
	return true;
}

/* A model needs its settings and tokenizer. But other programs write to /tmp and the home, too. */
static void add_siblings(struct search *search, const char *model)
{
	SCOPED_FREE char *parent = path_parent(model), *home = path_expand("~");
	SCOPED_DIR DIR *dir = opendir(parent);
	struct stat about;

	if (!dir || stat(parent, &about) < 0 || about.st_mode & S_ISVTX ||
	    path_below(parent, home) || path_below(parent, search->root) ||
	    (search->searched && !strcmp(parent, search->searched)))
		return;
	for (const struct dirent *entry; (entry = readdir(dir));) {
		SCOPED_FREE char *path = path_join(parent, entry->d_name);

		add_if_new(search, path);
	}
	free(search->searched);
	search->searched = TAKE(parent);
}

static void read_list(struct search *search, const char *list, bool has_only_models)
{
	SCOPED_FREE char *list_path = path_join(search->root, list);
	SCOPED_BUF struct buf text = { 0 };

	file_read(&text, list_path, SIZE_MAX / 2, IGNORE_ERROR);
	for (char *rest = text.data, *line; (line = strsep(&rest, "\n"));) {
		SCOPED_FREE char *path = path_resolve("/", line);

		if ((has_only_models || output_is_state(path_base(path))) &&
		    add_if_new(search, path))
			add_siblings(search, path);
	}
}

/* Returns the number of bytes that it has added. */
static uint64_t copy_file(const char *root, const struct output_file *file)
{
	SCOPED_FREE char *name = xasprintf(SNAPSHOT_SAVED "%s", file->name),
			 *path = path_join(root, name);
	SCOPED_FREE char *temporary = path_join(root, ".dstrain-model-XXXXXX");
	SCOPED(file_close) int from = open(file->name, O_RDONLY | O_CLOEXEC), to = -1;
	struct output_file copy = { 0 };
	struct stat about;

	if (lstat(path, &about) == 0)
		output_file_describe(&copy, &about);
	if (output_file_is_copy(&copy, file) || (to = mkstemp(temporary)) < 0)
		return 0;
	fchmod(to, file->mode);
	if (file_copy(to, from) == 0 && copy_time_set(temporary, file->modified_ns) >= 0 &&
	    output_move(root, path_base(temporary), name, IGNORE_ERROR) == 0)
		return file->size;
	unlink(temporary);
	return 0;
}

void outside_models_copy(const char *root, uint64_t limit)
{
	SCOPED_FREE char *lock = xasprintf("%s.lock", root);
	struct search search = { .root = root };
	struct statvfs disk;
	struct stat about;

	if (stat(lock, &about) < 0 || statvfs(root, &disk) < 0)
		return;
	output_file_describe(&search.start, &about);
	limit = numbers_min(limit,
			    disk.f_bavail * disk.f_frsize / 3); /* freezing copies them again */
	read_list(&search, ".dstrain-saved", true);
	read_list(&search, ".dstrain-outside", false);
	output_files_sort_newest(&search.found);
	for (size_t i = 0; i < search.found.count; i++)
		if (search.found.entries[i].size <= limit)
			limit -= copy_file(root, &search.found.entries[i]);
	output_files_release(&search.found);
	free(search.searched);
}
