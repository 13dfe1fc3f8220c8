/* The files that the recipe key `outputs` selects in a directory. */
#define _GNU_SOURCE /* FNM_LEADING_DIR, memmem, strchrnul */
#include "lib/protocol/output_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/config/opt.h"
#include "lib/config/words.h"
#include "lib/protocol/copy_time.h"
#include "lib/protocol/file_rules.h"
#include "lib/system/file.h"

#define DIRECTORY (O_RDONLY | O_DIRECTORY | O_CLOEXEC)

enum { MODE_SHIFT = 20 }; /* the mode shares a word with the flags, as run directories store it */
_Static_assert(offsetof(struct output_file, name) == 0, "words_compare orders files by name");

static bool is_plain(const char *name)
{
	for (const char *end;; name = end + 1) {
		end = strchrnul(name, '/');
		if (end - name <= 2 && strspn(name, ".") >= (size_t)(end - name))
			return false;
		if (!*end)
			return true;
	}
}

int output_pattern_settle(char *pattern, struct error *err)
{
	SCOPED_BUF struct buf plain = { 0 };

	for (const char *at = pattern; *at; at += strspn(at, "/")) {
		int length = (int)strcspn(at, "/");

		if (length != 1 || *at != '.')
			buf_addf(&plain, "%s%.*s", plain.length ? "/" : "", length, at);
		at += length;
	}
	if (pattern[0] == '/' || pattern[0] == '~' || !is_plain(buf_text(&plain)))
		return error_set(err,
				 "'%s' is not inside the program's directory; use a relative "
				 "path without '..', such as out/",
				 pattern);
	memcpy(pattern, plain.data, plain.length + 1);
	return 0;
}

/* Like fnmatch, but a name with brackets also matches itself. */
static bool leads(const char *pattern, const char *name)
{
	size_t length = strlen(pattern);

	return (strncmp(pattern, name, length) == 0 && (!name[length] || name[length] == '/')) ||
	       fnmatch(pattern, name, FNM_PATHNAME | FNM_PERIOD | FNM_LEADING_DIR) == 0;
}

static bool is_allowed(const char *name)
{
	return is_plain(name) && !strstr(name, ".dstrain-");
}

const char *const output_models[] = { "*.pt",	  "*.pth",	   "*.pt.tar",	  "*.pth.tar",
				      "*.ckpt",	  "*.safetensors", "*model*.bin", "optimizer*.bin",
				      "*.distcp", "*.onnx",	   "*.gguf",	  "*.h5",
				      "*.keras",  "*.msgpack",	   NULL };

bool output_is_model(const char *name)
{
	return path_matches(path_base(name), output_models, 0);
}

bool output_is_log(const char *name)
{
	static const char *const logs[] = { "*.log",   "*.out", "*.txt",	"*.csv",
					    "*.jsonl", "log",	"*.tfevents.*", NULL };

	return path_matches(path_base(name), logs, 0);
}

/* The ZIP archive begins with NAME/data.pkl. The index at its end has NAME/data/N for tensors. */
static bool has_tensors(const char *root, const struct output_file *file)
{
	SCOPED(file_close) int fd = output_open(root, file->name);
	char block[4096];
	ssize_t got = fd < 0 ? -1 : read(fd, block, sizeof(block));

	if (got < 4 || memcmp(block, "PK\3\4", 4) != 0 ||
	    !memmem(block, got, "/data.pkl", strlen("/data.pkl")))
		return false;
	got = pread(fd, block, sizeof(block), (off_t)file->size - got);
	return got > 0 && memmem(block, got, "/data/", strlen("/data/"));
}

bool output_has_weights(const char *root, const struct output_file *file)
{
	static const char *const others[] = { "optim*", "sched*",	 "scaler*",
					      "rng*",	"random_state*", NULL };

	return !path_matches(path_base(file->name), others, 0) &&
	       (output_is_model(file->name) || has_tensors(root, file));
}

bool output_matches(const char *pattern, const char *name)
{
	return is_allowed(name) && leads(pattern, name);
}

bool output_matches_any(const struct opt_texts *patterns, const char *name)
{
	if (patterns->count == 0)
		return is_allowed(name);
	for (size_t i = 0; i < patterns->count; i++)
		if (output_matches(patterns->values[i], name))
			return true;
	return false;
}

/* True if the directory `name` may contain a match. */
static bool is_on_path(const struct opt_texts *patterns, const char *name)
{
	bool is = false;

	for (size_t i = 0; i < patterns->count && !is; i++) {
		const char *pattern = patterns->values[i];

		for (const char *at = strchr(pattern, '/'); at && !is; at = strchr(at + 1, '/')) {
			SCOPED_FREE char *start = xstrndup(pattern, (size_t)(at - pattern));

			is = !strcmp(start, name) ||
			     !fnmatch(start, name, FNM_PATHNAME | FNM_PERIOD);
		}
	}
	return is;
}

struct listing {
	const char *root;
	const struct opt_texts *patterns;
	struct file_rules *rules;
	struct output_files files;
};

static int walk(struct listing *listing, int fd, const char *below, struct error *err);

static int visit(struct listing *listing, int dir, const char *base, char *name, struct error *err)
{
	bool matches = output_matches_any(listing->patterns, name);
	bool all = listing->patterns->count == 0;
	struct output_file file = { .name = name };
	struct stat about;

	if ((!matches && !is_on_path(listing->patterns, name)) || !is_plain(base) ||
	    fstatat(dir, base, &about, AT_SYMLINK_NOFOLLOW) < 0 ||
	    (!S_ISDIR(about.st_mode) && file_rules_for_name(listing->rules, name) != FILE_SEND))
		return 0;
	if (S_ISDIR(about.st_mode)) {
		SCOPED_FREE char *below = xasprintf("%s/", name);

		if (file_rules_for_name(listing->rules, below) == FILE_SEND)
			return walk(listing, openat(dir, base, DIRECTORY | O_NOFOLLOW), below, err);
	} else if (S_ISLNK(about.st_mode) || (matches && S_ISREG(about.st_mode))) {
		SCOPED_FREE char *target = all && S_ISLNK(about.st_mode)
						   ? output_link_target(listing->root, name)
						   : NULL;

		output_file_describe(&file, &about);
		if (target) {
			file.size = strlen(target);
			file.flags = OUTPUT_INNER_LINK;
		}
		output_files_add(&listing->files, &file);
	}
	return 0;
}

/* Takes ownership of `fd`, the result of opening the directory. `below` is "" or "a/b/". */
static int walk(struct listing *listing, int fd, const char *below, struct error *err)
{
	SCOPED_DIR DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	struct dirent *entry;
	int status = 0;

	if (!dir) {
		if (errno != ENOENT && (errno != EACCES || listing->patterns->count))
			status = error_set(err, "cannot open '%s/%s': %s", listing->root, below,
					   strerror(errno));
		file_close(&fd);
		return status;
	}
	while (status == 0 && (entry = readdir(dir))) {
		SCOPED_FREE char *name = xasprintf("%s%s", below, entry->d_name);

		status = visit(listing, fd, entry->d_name, name, err);
	}
	return status;
}

int output_files_list(struct output_files *out, const char *root, const struct opt_texts *patterns,
		      struct error *err)
{
	SCOPED(file_rules_release)
	struct file_rules rules = file_rules_open(root, FILE_OUTPUT, patterns->count > 0);
	struct listing listing = { .root = root, .patterns = patterns, .rules = &rules };

	if (walk(&listing, open(root, DIRECTORY), "", err) < 0) {
		output_files_release(&listing.files);
		return -1;
	}
	output_files_sort(&listing.files);
	*out = listing.files;
	return 0;
}

void output_files_add(struct output_files *files, const struct output_file *file)
{
	files->entries = xgrow(files->entries, files->count, sizeof(*files->entries));
	files->entries[files->count] = *file;
	files->entries[files->count++].name = xstrdup(file->name);
}

struct output_files output_files_copy(const struct output_files *files)
{
	struct output_files copy = { 0 };

	for (size_t i = 0; i < files->count; i++)
		output_files_add(&copy, &files->entries[i]);
	return copy;
}

void output_files_update(struct output_files *sorted, const struct output_files *changes)
{
	for (size_t i = 0; i < sorted->count; i++)
		if (output_files_find(changes, sorted->entries[i].name))
			sorted->entries[i].flags |= OUTPUT_GONE;
	for (size_t i = 0; i < changes->count; i++)
		output_files_add(sorted, &changes->entries[i]);
	output_files_omit(sorted, OUTPUT_GONE);
	output_files_sort(sorted);
}

void output_files_omit(struct output_files *files, uint32_t flags)
{
	size_t kept = 0;

	for (size_t i = 0; i < files->count; i++)
		if (files->entries[i].flags & flags)
			free(files->entries[i].name);
		else
			files->entries[kept++] = files->entries[i];
	files->count = kept;
}

uint64_t output_files_bytes(const struct output_files *files, uint32_t omitted)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < files->count; i++)
		bytes += files->entries[i].flags & omitted ? 0 : files->entries[i].size;
	return bytes;
}

void output_files_sort(struct output_files *files)
{
	if (files->count)
		qsort(files->entries, files->count, sizeof(*files->entries), words_compare);
}

static int compare_newest(const void *a, const void *b)
{
	const struct output_file *one = a, *other = b;

	if (one->modified_ns == other->modified_ns)
		return strcmp(one->name, other->name);
	return one->modified_ns < other->modified_ns ? 1 : -1;
}

void output_files_sort_newest(struct output_files *files)
{
	if (files->count)
		qsort(files->entries, files->count, sizeof(*files->entries), compare_newest);
}

struct output_file *output_files_find(const struct output_files *sorted, const char *name)
{
	return sorted->count ? bsearch(&name, sorted->entries, sorted->count,
				       sizeof(*sorted->entries), words_compare)
			     : NULL;
}

void output_files_release(struct output_files *files)
{
	for (size_t i = 0; i < files->count; i++)
		free(files->entries[i].name);
	free(files->entries);
	*files = (struct output_files){ 0 };
}

void output_file_describe(struct output_file *file, const struct stat *about)
{
	file->size = (uint64_t)about->st_size;
	file->modified_ns = copy_time_get(about);
	file->flags = S_ISLNK(about->st_mode) ? OUTPUT_LINK : 0;
	file->mode = about->st_mode & 0777;
}

bool output_file_same(const struct output_file *one, const struct output_file *other)
{
	return one && other && one->size == other->size && one->modified_ns == other->modified_ns;
}

bool output_file_is_copy(const struct output_file *copy, const struct output_file *original)
{
	/* Those of ext4, NTFS, UFS, exFAT, ext3 and FAT. */
	static const uint64_t ticks_ns[] = { 1, 100, 1000, 10000000, 1000000000, 2000000000 };

	for (size_t i = 0; copy && original && i < ARRAY_SIZE(ticks_ns); i++)
		if (copy->modified_ns == original->modified_ns / ticks_ns[i] * ticks_ns[i])
			return copy->size == original->size;
	return false;
}

void output_file_put(struct buf *out, const struct output_file *file)
{
	wire_put_text(out, file->name);
	wire_put_u64(out, file->size);
	wire_put_u64(out, file->modified_ns);
	wire_put_u32(out, file->flags | file->mode << MODE_SHIFT);
}

struct output_file output_file_get(struct wire *wire)
{
	struct output_file file = { .name = wire_get_text(wire) };

	file.size = wire_get_u64(wire);
	file.modified_ns = wire_get_u64(wire);
	file.flags = wire_get_u32(wire);
	file.mode = file.flags >> MODE_SHIFT & 0777;
	file.flags &= (1U << MODE_SHIFT) - 1;
	return file;
}

void output_file_put_frozen(struct buf *out, const struct output_file *file)
{
	output_file_put(out, file);
	wire_put_text(out, file->digest);
}

void output_files_get(struct output_files *files, struct wire *wire)
{
	struct output_file file = output_file_get(wire);
	SCOPED_FREE char *digest = wire_get_text(wire);

	if (strspn(digest, "0123456789abcdef") == DIGEST_HEX - 1)
		memcpy(file.digest, digest, DIGEST_HEX - 1);
	if (!wire->failed)
		output_files_add(files, &file);
	free(file.name);
}

bool output_link_is_inner(const char *name, const char *target)
{
	for (; strncmp(target, "../", 3) == 0 && strchr(name, '/'); target += 3)
		name = strchr(name, '/') + 1;
	return is_plain(target);
}

char *output_link_target(const char *root, const char *name)
{
	SCOPED_FREE char *path = path_join(root, name), *real = realpath(root, NULL);
	SCOPED_BUF struct buf target = { 0 };
	char text[PATH_MAX] = "";
	ssize_t length = readlink(path, text, sizeof(text) - 1);
	const char *rest = strncmp(text, "./", 2) == 0 ? text + 2 : text, *inside;

	if (length > 1 && text[length - 1] == '/')
		text[length - 1] = '\0';
	inside = real ? path_below(real, text) : NULL;
	if (inside && *inside) {
		rest = inside;
		for (const char *slash = name; (slash = strchr(slash, '/')); slash++)
			buf_addf(&target, "../");
	}
	buf_addf(&target, "%s", rest);
	return output_link_is_inner(name, buf_text(&target)) ? buf_take(&target) : NULL;
}

/* Opens the directory that contains *name, and advances *name to its last component. */
static int open_parent(const char *root, const char **name, bool creates)
{
	int dir = open(root, DIRECTORY);

	for (const char *slash; dir >= 0 && (slash = strchr(*name, '/')); *name = slash + 1) {
		SCOPED_FREE char *part = xstrndup(*name, (size_t)(slash - *name));
		int parent = dir;
		bool made = creates && mkdirat(parent, part, 0700) == 0;

		dir = openat(parent, part, DIRECTORY | O_NOFOLLOW);
		if (made && dir >= 0)
			fchmod(dir, file_user_mode(0777) | 0700);
		close(parent);
	}
	return dir;
}

int output_open(const char *root, const char *name)
{
	SCOPED(file_close) int dir = open_parent(root, &name, false);

	return dir < 0 ? -1 : openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
}

/* A script would mistake an empty directory for a checkpoint. The top level stays. */
static void remove_parents(const char *root, const char *name)
{
	char *path = path_join(root, name), *slash;
	const char *top = strchr(path + strlen(path) - strlen(name), '/');

	while (top && (slash = strrchr(path, '/')) != top) {
		*slash = '\0';
		if (rmdir(path) < 0)
			break;
	}
	free(path);
}

int output_move(const char *root, const char *from, const char *to, struct error *err)
{
	const char *old = from, *new = to;
	SCOPED(file_close) int source = open_parent(root, &old, false);
	SCOPED(file_close) int target = source < 0 ? -1 : open_parent(root, &new, true);
	SCOPED_FREE char *path = path_join(root, to);

	if (target >= 0) /* an emptied directory may become a file or a link */
		rmdir(path);
	if (target < 0 || renameat(source, old, target, new) < 0)
		return output_write_error(path, err);
	remove_parents(root, from);
	return 0;
}

void output_remove(const char *root, const char *name)
{
	const char *base = name;
	SCOPED(file_close) int dir = open_parent(root, &base, false);

	if (dir >= 0 && unlinkat(dir, base, 0) == 0)
		remove_parents(root, name);
}

int output_write_error(const char *path, struct error *err)
{
	bool is_full = errno == ENOSPC || errno == EDQUOT;

	error_set(err, "%s", strerror(errno));
	if (path)
		error_prefix(err, "cannot write '%s'", path);
	err->kind = is_full ? ERROR_WRITE : ERROR_OWN;
	return -1;
}
