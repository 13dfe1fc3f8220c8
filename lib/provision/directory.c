/* Lists the files in a program's directory, honouring .gitignore. */
#define _DEFAULT_SOURCE /* DT_DIR */
#include "lib/provision/directory.h"

#include <dirent.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/provision/ignore.h"
#include "lib/rundir/layout.h"
#include "lib/system/child.h"
#include "lib/system/file.h"

#define GIT_S 60.0

enum { IGNORE_BYTES = 1 << 20, SUBTREE_ENTRIES = 5000, SEARCH_ENTRIES = 100000 };

struct search {
	const char *root;
	const struct directory_filter *filter; /* may be NULL */
	struct ignore ignore;
	struct directory found;
	size_t entries, subtree_entries; /* read in all subdirectories; below the current one */
};

static void add_name(struct directory *out, char *owned)
{
	out->names = xgrow(out->names, out->count, sizeof(*out->names));
	out->names[out->count++] = owned;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static bool is_directory(const char *root, const char *name)
{
	SCOPED_FREE char *path = path_join(root, name);
	struct stat about;

	return lstat(path, &about) == 0 && S_ISDIR(about.st_mode);
}

/* True for a Python environment, which is not portable, and for a run directory, which changes with
 * every run. `length` is that of the directory's name. */
static bool is_foreign(const char *root, const char *name, size_t length)
{
	static const char *const signs[][3] = { { "pyvenv.cfg" },
						{ "conda-meta/history" },
						{ RUNDIR_RECIPE, RUNDIR_HOSTS, RUNDIR_LOCK } };
	bool foreign = false;

	for (size_t i = 0; i < ARRAY_SIZE(signs) && !foreign; i++) {
		foreign = true;
		for (size_t k = 0; k < 3 && signs[i][k] && foreign; k++) {
			char *path = xasprintf("%s/%.*s/%s", root, (int)length, name, signs[i][k]);

			foreign = file_exists(path);
			free(path);
		}
	}
	return foreign;
}

static void read_rules(struct ignore *ignore, const char *root, const char *below)
{
	SCOPED_FREE char *path = xasprintf("%s/%s.gitignore", root, below);
	SCOPED_BUF struct buf text = { 0 };
	struct error ignored;

	if (file_exists(path) && file_read(&text, path, IGNORE_BYTES, &ignored) == 0)
		ignore_add(ignore, below, buf_text(&text));
}

static bool is_wanted(const struct search *search, const char *name)
{
	return !search->filter || search->filter->accepts(name, search->filter->arg);
}

/* A filtered search skips the rest of a large subdirectory, but lists the root completely. */
static bool is_exhausted(const struct search *search, const char *below)
{
	if (!search->filter)
		return search->found.count > DIRECTORY_FILES;
	return below[0] &&
	       (search->subtree_entries > SUBTREE_ENTRIES || search->entries > SEARCH_ENTRIES);
}

static int walk(struct search *search, const char *below, struct error *err);

static int visit(struct search *search, const char *name, unsigned char type, struct error *err)
{
	bool is_dir = type == DT_UNKNOWN ? is_directory(search->root, name) : type == DT_DIR;
	SCOPED_FREE char *inside = NULL;

	if ((!is_dir && !is_wanted(search, name)) || ignore_has(&search->ignore, name, is_dir))
		return 0;
	if (!is_dir) {
		add_name(&search->found, xstrdup(name));
		return 0;
	}
	inside = xasprintf("%s/", name);
	if (is_exhausted(search, inside) || is_foreign(search->root, name, strlen(name)))
		return 0;
	return walk(search, inside, err);
}

/* Lists the files below `below`, which is "" or "a/b/". */
static int walk(struct search *search, const char *below, struct error *err)
{
	SCOPED_FREE char *path = xasprintf("%s/%s", search->root, below);
	DIR *dir = opendir(path);
	size_t rules = search->ignore.count;
	struct dirent *entry;
	int status = 0;

	if (!dir && !search->filter)
		status = error_set(err, "cannot open '%s': %s", path, strerror(errno));
	read_rules(&search->ignore, search->root, below);
	while (dir && status == 0 && !is_exhausted(search, below) && (entry = readdir(dir))) {
		char *name = xasprintf("%s%s", below, entry->d_name);

		search->subtree_entries = below[0] ? search->subtree_entries + 1 : 0;
		search->entries += below[0] != '\0';
		if (entry->d_name[0] != '.' && strcmp(entry->d_name, "__pycache__") != 0)
			status = visit(search, name, entry->d_type, err);
		free(name);
	}
	ignore_keep(&search->ignore, rules);
	if (dir)
		closedir(dir);
	return status;
}

/* Other repositories within this one are listed as directories. A filtered search assumes that a
 * name with a suffix is a file, which saves a system call for each file of a data set. */
static int take_git_names(struct search *search, const struct buf *listed, struct error *err)
{
	const char *end = buf_text(listed) + listed->length;

	for (const char *name = buf_text(listed); name < end; name += strlen(name) + 1) {
		const char *dot = strrchr(name, '.');
		bool is_file = search->filter && dot && !strchr(dot, '/');

		if (name[0] && !is_file && is_directory(search->root, name)) {
			SCOPED_FREE char *inside =
				xasprintf("%s%s", name, name[strlen(name) - 1] == '/' ? "" : "/");

			search->subtree_entries = 0;
			if (walk(search, inside, err) < 0)
				return -1;
		} else if (is_wanted(search, name)) {
			add_name(&search->found, xstrdup(name));
		}
	}
	return 0;
}

/* If git started dstrain, its variables would select the wrong repository. */
static int ask_git(struct buf *out, const char *path)
{
	char shell[] = "/bin/sh", flag[] = "-c";
	SCOPED_FREE char *root = xstrdup(path);
	char command[] = "unset GIT_DIR GIT_WORK_TREE; exec git -C \"$0\" ls-files -z --cached "
			 "--others --exclude-standard";
	char *argv[] = { shell, flag, command, root, NULL };
	struct error ignored;

	return child_run(argv, GIT_S, out, &ignored);
}

static void sort_names(struct directory *directory)
{
	size_t kept = 0;

	if (directory->count)
		qsort(directory->names, directory->count, sizeof(*directory->names), compare_names);
	for (size_t i = 0; i < directory->count; i++) {
		if (kept && strcmp(directory->names[kept - 1], directory->names[i]) == 0)
			free(directory->names[i]);
		else
			directory->names[kept++] = directory->names[i];
	}
	directory->count = kept;
}

static bool has_name(const struct directory *directory, const char *name)
{
	return directory->count &&
	       bsearch(&name, directory->names, directory->count, sizeof(name), compare_names);
}

/* Returns the length of the first foreign directory in the path `name`, with its slash, or 0.
 * Directories that also contain `before` are known not to be foreign. */
static size_t foreign_part(const char *root, const char *name, const char *before)
{
	for (const char *slash = strchr(name, '/'); slash; slash = strchr(slash + 1, '/')) {
		size_t length = (size_t)(slash - name) + 1;

		if (strncmp(name, before, length) != 0 && is_foreign(root, name, length - 1))
			return length;
	}
	return 0;
}

static void drop_foreign(struct directory *directory, const char *root)
{
	size_t kept = 0, length = 0; /* of the foreign directory's name */
	SCOPED_FREE char *foreign = xstrdup("");

	for (size_t i = 0; i < directory->count; i++) {
		char *name = directory->names[i];

		if (length == 0 || strncmp(name, foreign, length) != 0) {
			length = foreign_part(root, name, kept ? directory->names[kept - 1] : "");
			free(foreign);
			foreign = xstrndup(name, length);
		}
		if (length)
			free(name);
		else
			directory->names[kept++] = name;
	}
	directory->count = kept;
}

int directory_list(struct directory *out, const char *path, const char *needed,
		   const struct directory_filter *filter, struct error *err)
{
	struct search search = { .root = path, .filter = filter };
	struct directory *found = &search.found;
	SCOPED_BUF struct buf listed = { 0 };
	bool has_files;
	int status;

	if (ask_git(&listed, path) < 0)
		buf_release(&listed);
	status = take_git_names(&search, &listed, err);
	sort_names(found);
	drop_foreign(found, path);
	has_files = filter ? listed.length > 0 : found->count > 0;
	if (status == 0 && (needed ? !has_name(found, needed) : !has_files)) {
		directory_release(found);
		status = walk(&search, "", err);
		if (needed)
			add_name(found, xstrdup(needed)); /* in any case */
		sort_names(found);
	}
	if (status == 0)
		*out = *found;
	else
		directory_release(found);
	return status;
}

void directory_release(struct directory *directory)
{
	for (size_t i = 0; i < directory->count; i++)
		free(directory->names[i]);
	free(directory->names);
	*directory = (struct directory){ 0 };
}
