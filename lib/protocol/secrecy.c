/* Finds the files in a program's directory that give access to hosts, or that may hold secrets. */
#define _GNU_SOURCE /* memmem, FNM_CASEFOLD */
#include "lib/protocol/secrecy.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts_load.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/file.h"

#define BASE64 "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

enum {
	KEY_LINE = 40,	   /* base64 characters; the shortest key has 64 in its first line */
	KEY_HEADERS = 256, /* bytes between the marker and that line, as in "Proc-Type: ..." */
	BLOCK_BYTES = 1 << 20,
	OVERLAP = 2 * KEY_HEADERS, /* of blocks; holds a marker, the headers and a line */
	LOCK_BYTES = 64 << 20,	   /* a larger file is data, even with the name of a lock file */
};

static const struct secret_file *find_file(const struct secret_files *files,
					   const struct stat *about)
{
	for (const struct secret_file *f = files->entries; f && f < files->entries + files->count;
	     f++)
		if (f->device == about->st_dev && f->inode == about->st_ino)
			return f;
	return NULL;
}

static bool matches(const char *name, const char *const *patterns)
{
	return path_matches(name, patterns, FNM_CASEFOLD);
}

/* Text that only mentions a marker has no key after it. A buf ends with a NUL. */
static bool starts_key(const char *text)
{
	for (const char *at = text; at < text + KEY_HEADERS && *at && strncmp(at, "--END", 5) != 0;
	     at++)
		if (strspn(at, BASE64) >= KEY_LINE)
			return true;
	return false;
}

/* Recognises the formats of OpenSSH, PEM, OpenPGP, ssh.com and PuTTY, also within other text. */
static bool has_private_key(const struct buf *content)
{
	static const char *const markers[] = { "PRIVATE KEY-----", "PRIVATE KEY BLOCK-----",
					       "PRIVATE KEY ----", "Private-Lines: " };
	const char *text = buf_text(content), *end = text + content->length;

	for (size_t i = 0; i < ARRAY_SIZE(markers); i++) {
		size_t length = strlen(markers[i]);

		for (const char *at = text;
		     (at = memmem(at, (size_t)(end - at), markers[i], length));) {
			at += length;
			if (starts_key(at))
				return true;
		}
	}
	return false;
}

/* Also true for a link to a file in a .ssh directory, because links to files are followed. */
static bool is_ssh_file(const char *path, const char *name)
{
	static const char *const paths[] = { ".ssh", ".ssh/*", "*/.ssh", "*/.ssh/*", NULL };
	static const char *const names[] = { "known_hosts",	"known_hosts2",
					     "known_hosts.old", "ssh_known_hosts",
					     "authorized_keys", NULL };
	struct stat about;
	SCOPED_FREE char *target =
		lstat(path, &about) == 0 && S_ISLNK(about.st_mode) ? realpath(path, NULL) : NULL;

	return matches(name, paths) || matches(path_base(name), names) ||
	       (target && matches(target, paths));
}

static bool is_suspect(const char *name)
{
	static const char *const suspects[] = { "*.env",
						".env.*",
						".envrc",
						".netrc",
						".pypirc",
						".npmrc",
						".pgpass",
						".git-credentials",
						"credentials",
						"*credentials.json",
						"client_secret*.json",
						"kaggle.json",
						"secrets.json",
						"secrets.toml",
						"secrets.yaml",
						"secrets.yml",
						"*.p12",
						"*.pfx",
						"*.jks",
						NULL };
	static const char *const examples[] = { "*example*", "*sample*", "*template*", NULL };

	return matches(path_base(name), suspects) && !matches(path_base(name), examples);
}

/* Source files are always copied, because the program cannot run without them. */
static enum secrecy secrecy_of_content(const char *name, const struct buf *content)
{
	static const char *const yaml[] = { "*.yaml", "*.yml", NULL };

	if (has_private_key(content))
		return snapshot_is_source(name) ? SECRECY_SUSPECT : SECRECY_KEY;
	return matches(name, yaml) && hosts_file_resembles(content) ? SECRECY_OTHER_HOSTS
								    : SECRECY_NONE;
}

/* Returns the length of `word` at the start of the text, whose characters are `width` bytes apart,
 * or 0 if it is not there. */
static size_t prefix_length(const char *text, size_t length, const char *word, size_t width)
{
	size_t at = 0;

	for (; *word; word++, at += width)
		if (at >= length || text[at] != *word)
			return 0;
	return at;
}

/* Returns the length of "user:password@" at the start of the text, or 0. */
static size_t userinfo_length(const char *text, size_t length, size_t width)
{
	size_t found = 0;

	for (size_t at = 0; at < length && !strchr("/ \t\r\n\"'", text[at]); at += width)
		if (text[at] == '@')
			found = at + width;
	return found <= length ? found : length;
}

void secret_files_add(struct secret_files *files, const char *path, enum secrecy secrecy)
{
	struct stat about;

	if (!path || stat(path, &about) < 0 || !S_ISREG(about.st_mode) || find_file(files, &about))
		return;
	ARRAY_APPEND(files->entries, files->count,
		     (struct secret_file){ about.st_dev, about.st_ino, secrecy });
}

void secret_files_add_hosts(struct secret_files *files, const struct hosts *hosts)
{
	for (size_t i = 0; i < hosts->count; i++) {
		const struct host *host = &hosts->entries[i];

		for (size_t k = 0; k < host->identity_count; k++)
			secret_files_add(files, host->identities[k], SECRECY_KEY);
		for (size_t k = 0; k < host->known_hosts_count; k++)
			secret_files_add(files, host->known_hosts[k], SECRECY_SSH);
		for (size_t k = 0; k < host->global_known_hosts_count; k++)
			secret_files_add(files, host->global_known_hosts[k], SECRECY_SSH);
	}
}

void secret_files_release(struct secret_files *files)
{
	free(files->entries);
	*files = (struct secret_files){ 0 };
}

enum secrecy secrecy_of(const struct secret_files *named, const char *directory, const char *name,
			const struct buf *content)
{
	SCOPED_FREE char *path = path_join(directory, name);
	struct stat about;
	const struct secret_file *file = stat(path, &about) == 0 ? find_file(named, &about) : NULL;
	enum secrecy secrecy = file ? file->secrecy : SECRECY_NONE;

	if (!file && content)
		secrecy = secrecy_of_content(name, content);
	if (!secrecy_withholds(secrecy) && is_ssh_file(path, name))
		secrecy = SECRECY_SSH;
	return secrecy == SECRECY_NONE && is_suspect(name) ? SECRECY_SUSPECT : secrecy;
}

enum secrecy secrecy_of_file(const struct secret_files *named, const char *directory,
			     const char *name, uint64_t limit)
{
	SCOPED_FREE char *path = path_join(directory, name);
	SCOPED(file_close) int fd = -1;
	SCOPED_BUF struct buf block = { 0 };
	enum secrecy found = SECRECY_NONE;
	uint64_t bytes;

	if (limit == 0 || file_size(&bytes, path, IGNORE_ERROR) < 0 || bytes == 0 || bytes > limit)
		return secrecy_of(named, directory, name, NULL);
	fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	for (uint64_t at = 0; at < bytes && !secrecy_withholds(found); at += BLOCK_BYTES) {
		size_t length = (bytes < BLOCK_BYTES ? bytes : BLOCK_BYTES) + OVERLAP;
		ssize_t got = pread(fd, buf_reserve(&block, length), length, (off_t)at);
		enum secrecy secrecy;

		block.length = got < 0 ? 0 : (size_t)got;
		buf_add(&block, "", 0);
		secrecy = secrecy_of(named, directory, name, &block);
		found = secrecy > found ? secrecy : found;
		block.length = 0;
	}
	return found;
}

bool secrecy_withholds(enum secrecy secrecy)
{
	return secrecy > SECRECY_SUSPECT;
}

const char *secrecy_describe(enum secrecy secrecy)
{
	static const char *const texts[] = {
		[SECRECY_SUSPECT] = "may hold secrets",
		[SECRECY_KEY] = "private key",
		[SECRECY_HOSTS] = "hosts file",
		[SECRECY_OTHER_HOSTS] = "hosts file",
		[SECRECY_SSH] = "SSH file",
		[SECRECY_CREDENTIALS] = "credentials",
	};

	return texts[secrecy];
}

enum credentials secrecy_credentials(const char *name)
{
	static const char *const omitted[] = { ".netrc", "*/.netrc", ".pypirc", "*/.pypirc", NULL };
	static const char *const redacted[] = {
		"*requirements*.txt", "*requirements*.in", "*constraints*.txt", "*pyproject.toml",
		"*uv.toml",	      "*uv.lock",	   "*pylock*.toml",	"*poetry.lock",
		"*Pipfile*",	      "*pip.conf",	   "*setup.cfg",	NULL
	};

	if (path_matches(name, omitted, 0))
		return CREDENTIALS_THROUGHOUT;
	return path_matches(name, redacted, 0) ? CREDENTIALS_IN_URLS : CREDENTIALS_NONE;
}

bool secrecy_has_credentials(const char *path, enum credentials where)
{
	SCOPED_BUF struct buf content = { 0 };
	size_t length;

	if (where != CREDENTIALS_IN_URLS)
		return where == CREDENTIALS_THROUGHOUT;
	if (file_read(&content, path, LOCK_BYTES, IGNORE_ERROR) < 0)
		return false;
	length = content.length;
	secrecy_redact(&content);
	return content.length < length;
}

/* pip and uv also read UTF-16, which PowerShell writes. */
void secrecy_redact(struct buf *text)
{
	char *data = text->data;
	size_t length = text->length, kept = 0;
	size_t width = length >= 2 && (memcmp(data, "\xff\xfe", 2) == 0 ||
				       memcmp(data, "\xfe\xff", 2) == 0)
			       ? 2
			       : 1;

	for (size_t at = 0; at < length;) {
		size_t scheme = prefix_length(data + at, length - at, "http://", width) +
				prefix_length(data + at, length - at, "https://", width);
		size_t copied = scheme && scheme <= length - at ? scheme : 1;

		memmove(data + kept, data + at, copied);
		kept += copied;
		at += copied;
		if (copied > 1)
			at += userinfo_length(data + at, length - at, width);
	}
	text->length = kept;
	buf_add(text, "", 0);
}
