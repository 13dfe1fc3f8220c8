/* Sends the files of a user's directory to hosts. */
#define _DEFAULT_SOURCE /* realpath */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/code_snapshot.h"
#include "lib/provision/directory.h"
#include "lib/provision/provision.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"

enum {
	LARGE_BYTES = 1 << 20, /* a file that travels by itself */
	PART_BYTES = 4 << 20,  /* of others together, on average */
	MOST_PARTS = 64,
	MOST_BYTES = 512 << 20,
};

struct package {
	const char *path;
	const struct code_snapshot *code; /* takes precedence over the directory */
	struct provision_files *out;
	struct directory directory;
	struct stat *about; /* of what each name leads to; st_mode 0: nothing to send */
	size_t files;
	uint64_t bytes, small_bytes;
	struct buf parts[MOST_PARTS];
	size_t part_count; /* a power of two */
};

/* Files that git tracks may have been deleted, and links may be broken. */
static void measure(struct package *package)
{
	package->about = xcalloc(package->directory.count, sizeof(*package->about));
	for (size_t i = 0; i < package->directory.count; i++) {
		char *path = path_join(package->path, package->directory.names[i]);
		struct stat *about = &package->about[i];
		const struct code_file *code =
			code_snapshot_find(package->code, package->directory.names[i]);
		bool found = (!code || code->is_output) && stat(path, about) == 0;

		free(path);
		if (!found || (!S_ISREG(about->st_mode) && !S_ISDIR(about->st_mode)))
			*about = (struct stat){ 0 };
		if (S_ISDIR(about->st_mode))
			about->st_size = 0; /* it stays a link */
		package->files += about->st_mode != 0;
		package->bytes += (uint64_t)about->st_size;
		if (about->st_size < LARGE_BYTES)
			package->small_bytes += (uint64_t)about->st_size;
	}
	package->files += package->code->count;
	package->bytes += package->code->bytes;
	package->small_bytes += package->code->bytes;
}

/* Returns the top-level file or directory with the most bytes, or the most files. Caller frees. */
static char *largest(const struct package *package, bool by_files)
{
	const char *name = "", *found = "";
	uint64_t most = 0, sum = 0;

	for (size_t i = 0; i < package->directory.count; i++) {
		const char *next = package->directory.names[i];
		size_t length = strcspn(next, "/") + 1;

		if (strncmp(name, next, length) != 0)
			sum = 0;
		name = next;
		sum += by_files ? 1 : (uint64_t)package->about[i].st_size;
		if (sum > most) {
			most = sum;
			found = name;
		}
	}
	return xstrndup(found, strcspn(found, "/"));
}

static int check_size(const struct package *package, struct error *err)
{
	bool many = package->files > DIRECTORY_FILES;
	char bytes[32], *most;

	if (!many && package->bytes <= MOST_BYTES)
		return 0;
	most = largest(package, package->bytes <= MOST_BYTES);
	error_set(err,
		  "directory '%s' is too large to upload: %s in %s%zu files, mostly in '%s'; add "
		  "datasets and virtual environments to .gitignore and install them on each host, "
		  "or move the program to a separate directory",
		  package->path, units_show_bytes(bytes, sizeof(bytes), (double)package->bytes),
		  many ? "more than " : "", many ? (size_t)DIRECTORY_FILES : package->files, most);
	free(most);
	return -1;
}

/* A link to a directory elsewhere becomes absolute, one to a directory in this one relative. */
static int put_link(struct package *package, struct buf *part, const char *name, const char *path,
		    struct error *err)
{
	SCOPED_FREE char *root = realpath(package->path, NULL);
	char *leads = realpath(path, NULL);
	size_t length = root ? strlen(root) : 0;
	struct snapshot_entry entry = { .name = xstrdup(name), .kind = SNAPSHOT_LINK };
	SCOPED_BUF struct buf target = { 0 };

	if (root && leads && strncmp(leads, root, length) == 0 &&
	    (!leads[length] || leads[length] == '/')) {
		for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
			buf_addf(&target, "../");
		buf_addf(&target, ".%s", leads + length);
	} else if (leads) {
		buf_addf(&target, "%s", leads);
	}
	entry.bytes = buf_text(&target);
	entry.length = target.length;
	if (leads)
		snapshot_put(part, &entry);
	else
		error_set(err, "cannot open '%s': %s", path, strerror(errno));
	free(entry.name);
	free(leads);
	return leads ? 0 : -1;
}

/* A name always maps to the same part, so that a changed file affects only one part. */
static struct buf *part_of(struct package *package, const char *name)
{
	char digest[DIGEST_HEX];
	unsigned first = 0;

	digest_bytes(digest, name, strlen(name));
	sscanf(digest, "%2x", &first);
	return &package->parts[first % package->part_count];
}

/* Lists a file, and returns true if it may be sent. `content` may be NULL. */
static bool admit(struct package *package, const char *name, const struct buf *content)
{
	struct provision_files *out = package->out;
	enum secrecy secrecy = environment_secrecy(&out->environment, name) == ENVIRONMENT_OMIT
				       ? SECRECY_CREDENTIALS
				       : secrecy_of(&out->secrets, package->path, name, content);

	out->listed = xgrow(out->listed, out->listed_count, sizeof(*out->listed));
	out->listed[out->listed_count++] = (struct listed_file){ xstrdup(name), secrecy };
	return !secrecy_withholds(secrecy);
}

/* Leaves out the credentials of package indexes. */
static void put_content(struct package *package, const struct code_file *file)
{
	struct code_file copy = { .name = file->name, .executable = file->executable };

	if (!admit(package, file->name, &file->content))
		return;
	if (environment_secrecy(&package->out->environment, file->name) == ENVIRONMENT_REDACT) {
		buf_add(&copy.content, buf_text(&file->content), file->content.length);
		environment_redact(&copy.content);
		file = &copy;
	}
	code_file_put(file, part_of(package, file->name));
	buf_release(&copy.content);
}

static int put_file(struct package *package, char *name, const char *path, bool program,
		    struct error *err)
{
	struct code_file file = { .name = name, .executable = program };
	int status = file_read(&file.content, path, MOST_BYTES, err);

	if (status == 0)
		put_content(package, &file);
	buf_release(&file.content);
	return status;
}

static int put(struct package *package, size_t i, struct provision_files *files, struct error *err)
{
	char *name = package->directory.names[i];
	SCOPED_FREE char *path = path_join(package->path, name);
	const struct stat *about = &package->about[i];

	if (S_ISDIR(about->st_mode)) {
		if (admit(package, name, NULL))
			return put_link(package, part_of(package, name), name, path, err);
	} else if (about->st_size >= LARGE_BYTES &&
		   environment_secrecy(&files->environment, name) == ENVIRONMENT_PLAIN) {
		if (admit(package, name, NULL))
			return provision_add_file(files, path, true, err);
	} else if (about->st_mode) {
		return put_file(package, name, path, about->st_mode & S_IXUSR, err);
	}
	return 0;
}

/* Merges the snapshot and the directory by name, so that the same files give the same parts. */
static int put_all(struct package *package, struct provision_files *files, struct error *err)
{
	const struct directory *directory = &package->directory;
	const struct code_snapshot *code = package->code;
	int status = 0;

	for (size_t i = 0, k = 0; status == 0 && (i < directory->count || k < code->count);) {
		if (k == code->count || (i < directory->count &&
					 strcmp(directory->names[i], code->files[k].name) < 0)) {
			status = put(package, i++, files, err);
			continue;
		}
		if (!code->files[k].is_output)
			put_content(package, &code->files[k]);
		k++;
	}
	return status;
}

int provision_add_directory(struct provision_files *files, const char *path, const char *needed,
			    const struct code_snapshot *code, struct error *err)
{
	struct package package = { .path = path, .code = code, .out = files, .part_count = 1 };
	SCOPED_FREE char *script = needed ? path_join(path, needed) : NULL;
	int status = directory_list(&package.directory, path,
				    script && file_exists(script) ? needed : NULL, NULL, err);

	if (status == 0) {
		measure(&package);
		status = check_size(&package, err);
	}
	while (package.small_bytes / package.part_count > PART_BYTES &&
	       package.part_count < MOST_PARTS)
		package.part_count *= 2;
	if (status == 0)
		status = put_all(&package, files, err);
	for (size_t i = 0; i < MOST_PARTS; i++) {
		if (status == 0 && package.parts[i].length)
			provision_add_part(files, path, &package.parts[i]);
		buf_release(&package.parts[i]);
	}
	directory_release(&package.directory);
	free(package.about);
	return status;
}
