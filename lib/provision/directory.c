/* Lists the files in a program's directory, honouring .gitignore and .dstrainignore. */
#define _GNU_SOURCE /* DT_DIR, FNM_CASEFOLD */
#include "lib/provision/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/ignore.h"
#include "lib/rundir/layout.h"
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
	char *base;			       /* the absolute root, with a final slash */
	const struct directory_filter *filter; /* may be NULL */
	const struct directory *except;	       /* may be NULL */
	bool is_input, is_home;
	struct ignore git, own;
	const struct ancestor *ancestor;
	struct directory found;
	size_t entries, subtree_entries; /* read in all subdirectories; below the current one */
};

void directory_add(struct directory *out, char *owned)
{
	ARRAY_APPEND(out->names, out->count, owned);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

bool directory_has(const struct directory *directory, const char *name)
{
	return directory->count &&
	       bsearch(&name, directory->names, directory->count, sizeof(name), compare_names);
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
			SCOPED_FREE char *path =
				xasprintf("%s/%.*s/%s", root, (int)length, name, signs[i][k]);

			foreign = file_exists(path);
		}
	}
	return foreign;
}

static void read_rules(struct search *search, const char *below, bool of_git)
{
	SCOPED_FREE char *path = xasprintf("%s%s", search->base, below);

	ignore_read(&search->own, path, IGNORE_OWN);
	if (of_git)
		ignore_read(&search->git, path, IGNORE_GIT);
}

static bool is_ignored(const struct search *search, const char *name, bool is_dir, bool by_git)
{
	SCOPED_FREE char *path = xasprintf("%s%s", search->base, name);

	return ignore_has(&search->own, path, is_dir) ||
	       (by_git && ignore_has(&search->git, path, is_dir)) ||
	       (!is_dir && search->except && directory_has(search->except, name));
}

/* Without git to say what belongs to the project, this leaves out the caches, histories and
 * credentials of tools. In a home directory, all hidden files are such. */
static bool is_private(const struct search *search, const char *name, bool is_dir)
{
	static const char *const patterns[] = {
		".*history*",	 ".*hst",   ".*rc",	  ".*profile", ".*token*", ".*secret*",
		".*credential*", ".*pass*", ".*key*",	  ".*auth*",   ".*.cnf",   ".*.sw?",
		".s3cfg",	 ".boto",   ".viminfo",	  ".DS_Store", "._*",	   ".nfs*",
		".coverage*",	 ".git",    ".gitconfig",
	};
	const char *base = path_base(name);

	if (strcmp(base, "__pycache__") == 0 || strncmp(base, ".dstrain-", 9) == 0)
		return true;
	if (search->is_input || base[0] != '.')
		return strcmp(base, ".git") == 0;
	for (size_t i = 0; i < ARRAY_SIZE(patterns); i++)
		if (fnmatch(patterns[i], base, FNM_CASEFOLD) == 0)
			return true;
	return is_dir || (search->is_home && base == name);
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
	if ((!is_dir && !is_wanted(search, name)) || is_private(search, name, is_dir) ||
	    is_ignored(search, name, is_dir, true))
		return 0;
	if (!is_dir) {
		directory_add(&search->found, xstrdup(name));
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
	SCOPED_DIR DIR *dir = opendir(path);
	size_t git_rules = search->git.count, own_rules = search->own.count;
	struct ancestor ancestor = { .parent = search->ancestor };
	struct dirent *entry;
	int status = 0;

	if (!dir && !search->filter)
		status = error_set(err, "cannot open '%s': %s", path, strerror(errno));
	stat(path, &ancestor.about);
	search->ancestor = &ancestor;
	read_rules(search, below, !search->is_input);
	while (dir && status == 0 && !is_exhausted(search, below) && (entry = readdir(dir))) {
		SCOPED_FREE char *name = xasprintf("%s%s", below, entry->d_name);

		search->subtree_entries = below[0] ? search->subtree_entries + 1 : 0;
		search->entries += below[0] != '\0';
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			status = visit(search, name, entry->d_type, err);
	}
	ignore_keep(&search->git, git_rules);
	ignore_keep(&search->own, own_rules);
	search->ancestor = ancestor.parent;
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
		qsort(directory->names, directory->count, sizeof(*directory->names), compare_names);
	for (size_t i = 0; i < directory->count; i++) {
		if (kept && strcmp(directory->names[kept - 1], directory->names[i]) == 0)
			free(directory->names[i]);
		else
			directory->names[kept++] = directory->names[i];
	}
	directory->count = kept;
}

/* Returns the length of the first foreign or ignored directory in the path `name`, with its slash,
 * or 0. Reads the rules on the way. Directories that also contain `before` have been checked. */
static size_t omitted_part(struct search *search, const char *name, const char *before)
{
	for (const char *slash = strchr(name, '/'); slash; slash = strchr(slash + 1, '/')) {
		size_t length = (size_t)(slash - name) + 1;
		SCOPED_FREE char *parent = NULL, *below = NULL;

		if (strncmp(name, before, length) == 0)
			continue;
		parent = xstrndup(name, length - 1);
		below = xstrndup(name, length);
		if (is_foreign(search->root, name, length - 1) ||
		    is_ignored(search, parent, true, false))
			return length;
		read_rules(search, below, false);
	}
	return 0;
}

/* Applies dstrain's own rules to the files that git has listed. */
static void drop_omitted(struct search *search)
{
	struct directory listed = search->found;
	size_t length = 0,
	       rules = search->own.count; /* the length of the omitted directory's name */

	search->found = (struct directory){ 0 };
	read_rules(search, "", false);
	for (size_t i = 0; i < listed.count; i++) {
		const char *name = listed.names[i], *before = i ? listed.names[i - 1] : "";

		if (length == 0 || strncmp(name, before, length) != 0)
			length = omitted_part(search, name, before);
		if (length == 0 && !is_ignored(search, name, false, false))
			directory_add(&search->found, xstrdup(name));
	}
	ignore_keep(&search->own, rules);
	directory_release(&listed);
}

/* The program is to run even in a directory that is itself ignored. */
static int walk_without_git(struct search *search, struct error *err)
{
	SCOPED_FREE char *root = path_resolve("/", search->base);
	SCOPED_FREE char *git = path_join(root, ".git");

	if (file_exists(git))
		ignore_read(&search->git, search->base, ".git/info/exclude");
	else
		ignore_read_parents(&search->git, root, IGNORE_GIT);
	ignore_admit(&search->git, search->base);
	return walk(search, "", err);
}

static int list_program(struct search *search, const char *needed, struct error *err)
{
	struct directory *found = &search->found;
	SCOPED_BUF struct buf listed = { 0 };
	bool git_knows;

	ignore_admit(&search->own, search->base);
	if (ask_git(&listed, search->root) < 0)
		buf_release(&listed);
	if (take_git_names(search, &listed, err) < 0)
		return -1;
	sort_names(found);
	git_knows = needed ? directory_has(found, needed) : listed.length > 0;
	drop_omitted(search);
	if (!git_knows || (!needed && !search->filter && found->count == 0)) {
		directory_release(found);
		if (walk_without_git(search, err) < 0)
			return -1;
	}
	if (needed)
		directory_add(found, xstrdup(needed)); /* in any case */
	return 0;
}

/* Reads the rules of the directories above the root. */
static void search_begin(struct search *search)
{
	SCOPED_FREE char *absolute = path_absolute(search->root), *home = path_expand("~");
	SCOPED_FREE char *root = path_resolve("/", absolute);

	search->base = xasprintf("%s/", root[1] ? root : "");
	search->is_home = path_below(root, home);
	ignore_read_parents(&search->own, root, IGNORE_OWN);
}

static void search_release(struct search *search)
{
	ignore_keep(&search->git, 0);
	ignore_keep(&search->own, 0);
	directory_release(&search->found);
	free(search->base);
}

static int list(struct directory *out, struct search given, const char *needed, struct error *err)
{
	SCOPED(search_release) struct search search = given;

	search_begin(&search);
	if ((search.is_input ? walk(&search, "", err) : list_program(&search, needed, err)) < 0)
		return -1;
	sort_names(&search.found);
	*out = search.found;
	search.found = (struct directory){ 0 };
	return 0;
}

bool directory_excludes(const char *path, const char *name)
{
	SCOPED(search_release) struct search search = { .root = path };

	search_begin(&search);
	ignore_admit(&search.own, search.base);
	read_rules(&search, "", false);
	return (name[0] == '.' && strchr(name, '/')) || omitted_part(&search, name, "") ||
	       is_ignored(&search, name, false, false) || is_private(&search, name, false);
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
