/* Lists the files below a folder. */
#define _DEFAULT_SOURCE /* d_type */
#include "lib/system/folder.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

static const char digits[] = "0123456789";

/* A folder that is being listed. */
struct ancestor {
	const struct stat *about;
	const struct ancestor *parent;
};

static int add_entry(struct folder *folder, const char *path, const struct ancestor *parent,
		     struct error *err);

static void add_file(struct folder *folder, const char *path)
{
	ARRAY_APPEND(folder->paths, folder->count, xstrdup(path));
}

/* ZIP archives from macOS have a folder of metadata. */
static bool is_hidden(const char *name)
{
	return name[0] == '.' || strcmp(name, "__MACOSX") == 0;
}

static int add_entries(struct folder *folder, const char *path, const struct ancestor *self,
		       struct error *err)
{
	SCOPED_DIR DIR *dir = opendir(path);
	const struct dirent *entry;
	int status = 0;

	if (!dir)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	for (errno = 0; status == 0 && (entry = readdir(dir)); errno = 0) {
		SCOPED_FREE char *inner = NULL;

		if (is_hidden(entry->d_name))
			continue;
		inner = xasprintf("%s/%s", path, entry->d_name);
		if (entry->d_type == DT_REG)
			add_file(folder, inner);
		else
			status = add_entry(folder, inner, self, err);
	}
	if (status == 0 && errno)
		return error_set(err, "cannot read '%s': %s", path, strerror(errno));
	return status;
}

static int add_entry(struct folder *folder, const char *path, const struct ancestor *parent,
		     struct error *err)
{
	struct stat about;

	if (stat(path, &about) < 0)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	if (S_ISREG(about.st_mode))
		add_file(folder, path);
	if (!S_ISDIR(about.st_mode))
		return 0;
	for (const struct ancestor *above = parent; above; above = above->parent)
		if (above->about->st_dev == about.st_dev && above->about->st_ino == about.st_ino)
			return error_set(err, "'%s' links to a folder that contains it", path);
	return add_entries(folder, path, &(struct ancestor){ &about, parent }, err);
}

bool folder_is(const char *path)
{
	struct stat about;

	return stat(path, &about) == 0 && S_ISDIR(about.st_mode);
}

bool folder_same_file(const char *a, const char *b)
{
	struct stat one, two;

	return stat(a, &one) == 0 && stat(b, &two) == 0 && one.st_dev == two.st_dev &&
	       one.st_ino == two.st_ino;
}

bool folder_is_current(const char *path)
{
	return folder_same_file(path, ".");
}

int folder_list(struct folder *out, const char *root, struct error *err)
{
	struct folder folder = { 0 };
	size_t length = strlen(root);
	SCOPED_FREE char *path = NULL;

	if (!folder_is(root))
		return error_set(err, "'%s' is not a folder", root);
	while (length > 1 && root[length - 1] == '/')
		length--;
	path = xstrndup(root, length);
	folder.root_length = length + 1;
	if (add_entry(&folder, path, NULL, err) < 0) {
		folder_release(&folder);
		return -1;
	}
	folder_sort(folder.paths, folder.count);
	*out = folder;
	return 0;
}

struct folder folder_subfolders(const char *root)
{
	const char *slash = !root[0] || root[strlen(root) - 1] == '/' ? "" : "/";
	struct folder folder = { .root_length = strlen(root) + strlen(slash) };
	SCOPED_DIR DIR *dir = opendir(root[0] ? root : ".");

	for (const struct dirent *entry; dir && (entry = readdir(dir));) {
		SCOPED_FREE char *path = NULL;

		if (entry->d_type == DT_REG || is_hidden(entry->d_name))
			continue;
		path = xasprintf("%s%s%s", root, slash, entry->d_name);
		if (folder_is(path))
			add_file(&folder, path);
	}
	folder_sort(folder.paths, folder.count);
	return folder;
}

void folder_release(struct folder *folder)
{
	texts_free(folder->paths, folder->count);
	*folder = (struct folder){ 0 };
}

/* Compares the numbers at *a and *b, and advances both past them. */
static int compare_numbers(const char **a, const char **b)
{
	const char *x = *a + strspn(*a, "0"), *y = *b + strspn(*b, "0");
	size_t x_length = strspn(x, digits), y_length = strspn(y, digits);

	*a = x + x_length;
	*b = y + y_length;
	if (x_length != y_length)
		return x_length < y_length ? -1 : 1;
	return memcmp(x, y, x_length);
}

int folder_compare(const char *a, const char *b)
{
	const char *x = a, *y = b;
	int order = 0;

	while (order == 0 && (*x || *y)) {
		if (isdigit((unsigned char)*x) && isdigit((unsigned char)*y))
			order = compare_numbers(&x, &y);
		else
			order = (unsigned char)*x++ - (unsigned char)*y++;
	}
	return order ? order : strcmp(a, b);
}

static int compare_paths(const void *a, const void *b)
{
	return folder_compare(*(char *const *)a, *(char *const *)b);
}

void folder_sort(char **paths, size_t count)
{
	if (count)
		qsort(paths, count, sizeof(*paths), compare_paths);
}
