/* Libraries that a host may have, opened at run time. */
#define _GNU_SOURCE /* dladdr, fgetgrent_r */
#include "lib/system/library.h"

#include <dlfcn.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

bool library_possible(void)
{
	return dlopen(NULL, RTLD_NOW) != NULL; /* the program itself */
}

void *library_open(const char *const *names)
{
	void *library = NULL;

	for (; *names && !library; names++)
		library = dlopen(*names, RTLD_NOW | RTLD_LOCAL);
	return library;
}

int library_load(char *const *paths, size_t count, struct error *err)
{
	SCOPED_FREE bool *loaded = xcalloc(count + 1, sizeof(*loaded));
	bool progress = true;

	while (progress) { /* a library may need one that is listed after it */
		progress = false;
		for (size_t i = 0; i < count; i++)
			if (!loaded[i] && dlopen(paths[i], RTLD_NOW | RTLD_GLOBAL))
				loaded[i] = progress = true;
	}
	for (size_t i = 0; i < count; i++)
		if (!loaded[i] && !dlopen(paths[i], RTLD_NOW | RTLD_GLOBAL))
			return error_set(err, "train.libraries: %s", dlerror());
	return 0;
}

/* Many distributions give each user a group of the same name, and a umask of 002. */
static bool is_private_group(gid_t gid)
{
	char user_text[4096], group_text[1 << 14];
	struct passwd user_entry, *user = NULL;
	struct group entry, *group = NULL;
	FILE *file = fopen("/etc/group", "re"); /* the static program has no getgrgid */

	while (file && fgetgrent_r(file, &entry, group_text, sizeof(group_text), &group) == 0 &&
	       entry.gr_gid != gid)
		group = NULL;
	if (file)
		fclose(file);
	getpwuid_r(geteuid(), &user_entry, user_text, sizeof(user_text), &user);
	return user && group && user->pw_gid == gid && !group->gr_mem[0] &&
	       strcmp(user->pw_name, group->gr_name) == 0;
}

/* Checks a resolved path and its parents, shortening it. Parents may be sticky, like /tmp. */
static int check_writers(char *path, struct error *err)
{
	struct stat root = { 0 }, file;

	stat("/", &root); /* in a user namespace, its owner may not be 0 */
	for (bool parent = false; path[0]; *strrchr(path, '/') = '\0', parent = true) {
		if (stat(path, &file) < 0 ||
		    (file.st_uid != geteuid() && file.st_uid != 0 && file.st_uid != root.st_uid))
			return error_set(err, "'%s' belongs to another user", path);
		if (parent && (file.st_mode & S_ISVTX))
			continue;
		if ((file.st_mode & S_IWOTH) ||
		    ((file.st_mode & S_IWGRP) && !is_private_group(file.st_gid)))
			return error_set(err, "other users can write to '%s'", path);
	}
	return 0;
}

int library_check(const char *path, struct error *err)
{
	SCOPED_FREE char *given = xstrndup(path, (size_t)(strrchr(path, '/') - path));
	SCOPED_FREE char *directory = realpath(given, NULL);
	SCOPED_FREE char *file = realpath(path, NULL);
	SCOPED_FREE char *working = realpath(".", NULL);

	if (!directory || !file)
		return error_set(err, "it cannot be read");
	if (working && strcmp(directory, working) == 0)
		return error_set(err, "it is in the working directory");
	return check_writers(directory, err) < 0 ? -1 : check_writers(file, err);
}

const char *library_file(void *library, const char *symbol)
{
	void *address = dlsym(library, symbol);
	Dl_info info;

	return address && dladdr(address, &info) ? info.dli_fname : NULL;
}

bool library_find(void *to, void *library, const struct library_call *calls, const char **missing)
{
	for (; calls->name; calls++) {
		void **pointer = (void **)(void *)((char *)to + calls->offset);

		*missing = calls->name;
		*pointer = dlsym(library, calls->name);
		if (!*pointer)
			return false;
	}
	return true;
}
