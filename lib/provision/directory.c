/* Lists the files in a program's directory, honouring .gitignore and .dstrainignore. */
#define _GNU_SOURCE /* DT_DIR */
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
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/protocol/file_rules.h"
#include "lib/system/child.h"
#include "lib/system/file.h"

#define GIT_S 60.0

enum { SUBTREE_ENTRIES = 5000, SEARCH_ENTRIES = 100000 };

/* The directories that a walk has entered. */
struct ancestor {
	const struct ancestor *parent;
	struct stat about;
};

struct search {
	const char *root;
	const struct directory_filter *filter; /* may be NULL */
	const struct directory *except;	       /* may be NULL */
	bool is_input;
	struct file_rules rules; /* of the current walk */
	size_t start;		 /* length of the name of the directory in which it began */
	const struct ancestor *ancestor;
	struct directory found;
	size_t entries, subtree_entries; /* read in all subdirectories; below the current one */
};

void directory_add(struct directory *out, char *owned)
{
	ARRAY_APPEND(out->names, out->count, owned);
}

bool directory_has(const struct directory *directory, const char *name)
{
	return directory->count &&
	       bsearch(&name, directory->names, directory->count, sizeof(name), words_compare);
}

static int compare_start(const void *start, const void *name)
{
	return strncmp(start, *(char *const *)name, strlen(start));
}

bool directory_covers(const struct directory *directory, const char *name)
{
	SCOPED_FREE char *start = xasprintf("%s/", name);

	return directory_has(directory, name) ||
	       (directory->count &&
		bsearch(start, directory->names, directory->count, sizeof(name), compare_start));
}

static bool is_directory(const char *root, const char *name)
{
	SCOPED_FREE char *path = path_join(root, name);
	struct stat about;

	return lstat(path, &about) == 0 && S_ISDIR(about.st_mode);
}

/* Returns the type of what a name leads to, or DT_UNKNOWN for a broken or circular link. */
static unsigned char follow(const struct search *search, const char *name)
{
	SCOPED_FREE char *path = path_join(search->root, name);
	struct stat about;

	if (stat(path, &about) < 0)
		return DT_UNKNOWN;
	for (const struct ancestor *a = search->ancestor; a; a = a->parent)
		if (a->about.st_dev == about.st_dev && a->about.st_ino == about.st_ino)
			return DT_UNKNOWN;
	return (unsigned char)IFTODT(about.st_mode);
}

static bool is_wanted(const struct search *search, const char *name)
{
	return !search->filter || search->filter->accepts(name, search->filter->arg);
}

static bool is_sent(struct search *search, const char *name)
{
	return file_rules_for_name(&search->rules, name + search->start) == FILE_SEND &&
	       !(search->except && directory_has(search->except, name));
}

/* A filtered search skips the rest of a large subdirectory, but lists the root completely. */
static bool is_exhausted(const struct search *search, const char *below)
{
	if (!search->filter)
		return !search->is_input && search->found.count > DIRECTORY_FILES;
	return below[0] &&
	       (search->subtree_entries > SUBTREE_ENTRIES || search->entries > SEARCH_ENTRIES);
}

static int walk(struct search *search, const char *below, struct error *err);

static int visit(struct search *search, const char *name, unsigned char type, struct error *err)
{
	SCOPED_FREE char *inside = NULL;
	bool is_dir;

	if (search->is_input && type != DT_REG)
		type = follow(search, name);
	if (search->is_input && type != DT_REG && type != DT_DIR)
		return 0;
	is_dir = type == DT_UNKNOWN ? is_directory(search->root, name) : type == DT_DIR;
	if (!is_dir) {
		if (is_wanted(search, name) && is_sent(search, name))
			directory_add(&search->found, xstrdup(name));
		return 0;
	}
	inside = xasprintf("%s/", name);
	if (is_exhausted(search, inside) || !is_sent(search, inside))
		return 0;
	return walk(search, inside, err);
}

/* Lists the files below `below`, which is "" or "a/b/". */
static int walk(struct search *search, const char *below, struct error *err)
{
	SCOPED_FREE char *path = xasprintf("%s/%s", search->root, below);
	SCOPED_DIR DIR *dir = opendir(path);
	struct ancestor ancestor = { .parent = search->ancestor };
	struct dirent *entry;
	int status = 0;

	if (!dir && !search->filter)
		status = error_set(err, "cannot open '%s': %s", path, strerror(errno));
	stat(path, &ancestor.about);
	search->ancestor = &ancestor;
	while (dir && status == 0 && !is_exhausted(search, below) && (entry = readdir(dir))) {
		SCOPED_FREE char *name = xasprintf("%s%s", below, entry->d_name);

		search->subtree_entries = below[0] ? search->subtree_entries + 1 : 0;
		search->entries += below[0] != '\0';
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			status = visit(search, name, entry->d_type, err);
	}
	search->ancestor = ancestor.parent;
	return status;
}

/* Walks the root, or a repository within it, to which no outer .gitignore applies. */
static int walk_from(struct search *search, const char *below, struct error *err)
{
	SCOPED_FREE char *root = path_join(search->root, below);
	enum file_route route = search->is_input ? FILE_INPUT : FILE_UPLOAD;
	int status;

	search->rules = file_rules_open(root, route, false);
	search->start = strlen(below);
	if (below[0])
		ignore_keep(&search->rules.git, 0);
	status = walk(search, below, err);
	file_rules_release(&search->rules);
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
			if (walk_from(search, inside, err) < 0)
				return -1;
		} else if (is_wanted(search, name)) {
			directory_add(&search->found, xstrdup(name));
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

	return child_run(argv, GIT_S, out, IGNORE_ERROR);
}

static void sort_names(struct directory *directory)
{
	size_t kept = 0;

	if (directory->count)
		qsort(directory->names, directory->count, sizeof(*directory->names), words_compare);
	for (size_t i = 0; i < directory->count; i++) {
		if (kept && strcmp(directory->names[kept - 1], directory->names[i]) == 0)
			free(directory->names[i]);
		else
			directory->names[kept++] = directory->names[i];
	}
	directory->count = kept;
}

/* Applies dstrain's own rules to the files that git has listed. */
static void drop_omitted(struct search *search)
{
	SCOPED(directory_release) struct directory listed = search->found;

	search->found = (struct directory){ 0 };
	search->rules = file_rules_open(search->root, FILE_UPLOAD, true);
	search->start = 0;
	for (size_t i = 0; i < listed.count; i++)
		if (is_sent(search, listed.names[i]))
			directory_add(&search->found, xstrdup(listed.names[i]));
	file_rules_release(&search->rules);
}

/* Build tools generate these modules, so git ignores them, but their packages import them. */
static void add_version_modules(struct search *search)
{
	static const char *const modules[] = { "version.py", "_version.py", "__version__.py" };

	search->rules = file_rules_open(search->root, FILE_UPLOAD, true);
	for (size_t i = 0; i < search->found.count; i++) {
		const char *init = search->found.names[i], *base = path_base(init);

		if (strcmp(base, "__init__.py") != 0)
			continue;
		for (const char *const *m = modules; m < modules + ARRAY_SIZE(modules); m++) {
			SCOPED_FREE char *name = xasprintf("%.*s%s", (int)(base - init), init, *m);

			if (follow(search, name) == DT_REG && is_sent(search, name))
				directory_add(&search->found, xstrdup(name));
		}
	}
	file_rules_release(&search->rules);
}

static int list_program(struct search *search, const char *needed, struct error *err)
{
	struct directory *found = &search->found;
	SCOPED_BUF struct buf listed = { 0 };
	bool git_knows;

	if (ask_git(&listed, search->root) < 0)
		buf_release(&listed);
	if (take_git_names(search, &listed, err) < 0)
		return -1;
	sort_names(found);
	git_knows = needed ? directory_has(found, needed) : listed.length > 0;
	drop_omitted(search);
	if (!git_knows || (!needed && !search->filter && found->count == 0)) {
		directory_release(found);
		if (walk_from(search, "", err) < 0)
			return -1;
	}
	if (!search->filter)
		add_version_modules(search);
	if (needed)
		directory_add(found, xstrdup(needed)); /* in any case */
	return 0;
}

static int list(struct directory *out, struct search search, const char *needed, struct error *err)
{
	if ((search.is_input ? walk_from(&search, "", err) : list_program(&search, needed, err)) <
	    0) {
		directory_release(&search.found);
		return -1;
	}
	sort_names(&search.found);
	*out = search.found;
	return 0;
}

int directory_list(struct directory *out, const char *path, const char *needed,
		   const struct directory_filter *filter, struct error *err)
{
	return list(out, (struct search){ .root = path, .filter = filter }, needed, err);
}

int directory_list_except(struct directory *out, const char *path, const char *needed,
			  const struct directory *except, struct error *err)
{
	return list(out, (struct search){ .root = path, .except = except }, needed, err);
}

int directory_list_input(struct directory *out, const char *path, struct error *err)
{
	return list(out, (struct search){ .root = path, .is_input = true }, NULL, err);
}

void directory_release(struct directory *directory)
{
	texts_free(directory->names, directory->count);
	*directory = (struct directory){ 0 };
}
