/*
 * Replaces functions of the C library in the static program, which runs on hosts with any other
 * one: there, glibc's own would load libraries that do not fit it.
 */
#define _GNU_SOURCE /* fgetpwent_r, Dl_info */
#include <dlfcn.h>
#include <pwd.h>
#include <stdio.h>

void *dlopen(const char *path, int flags)
{
	(void)path;
	(void)flags;
	return NULL;
}

void *dlsym(void *restrict library, const char *restrict name)
{
	(void)library;
	(void)name;
	return NULL;
}

int dlclose(void *library)
{
	(void)library;
	return -1;
}

char *dlerror(void)
{
	static char text[] =
		"this host runs the statically linked dstrain, which cannot load shared libraries";

	return text;
}

int dladdr(const void *address, Dl_info *info)
{
	(void)address;
	(void)info;
	return 0;
}

/* Knows local users only. */
int getpwuid_r(uid_t uid, struct passwd *entry, char *buffer, size_t size, struct passwd **found)
{
	FILE *file = fopen("/etc/passwd", "re");

	*found = NULL;
	while (file && fgetpwent_r(file, entry, buffer, size, found) == 0 && entry->pw_uid != uid)
		*found = NULL;
	if (file)
		fclose(file);
	return 0;
}
