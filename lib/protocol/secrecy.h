/* Finds the files in a program's directory that give access to hosts, or that may hold secrets. */
#ifndef DSTRAIN_LIB_PROTOCOL_SECRECY_H
#define DSTRAIN_LIB_PROTOCOL_SECRECY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct buf;
struct hosts;

enum secrecy {
	SECRECY_NONE,
	SECRECY_SUSPECT, /* is copied, because the program may need it; later values are not */
	SECRECY_KEY,
	SECRECY_HOSTS,	     /* the run's hosts file */
	SECRECY_OTHER_HOSTS, /* has the form of a hosts file */
	SECRECY_SSH,
	SECRECY_CREDENTIALS, /* of package indexes */
};

/* The parts of a file that may hold the credentials of package indexes. */
enum credentials { CREDENTIALS_NONE, CREDENTIALS_IN_URLS, CREDENTIALS_THROUGHOUT };

/* Files that the run's settings name, identified so that links to them match. Zeroed is valid. */
struct secret_files {
	struct secret_file {
		dev_t device;
		ino_t inode;
		enum secrecy secrecy;
	} * entries;
	size_t count;
};

/* Ignores a path that is NULL or names no regular file. */
void secret_files_add(struct secret_files *files, const char *path, enum secrecy secrecy);
/* Adds the identity and known hosts files of all hosts. */
void secret_files_add_hosts(struct secret_files *files, const struct hosts *hosts);
void secret_files_release(struct secret_files *files);

/* Classifies the file `name` of `directory`. `content` is NULL for a file that is not read. */
enum secrecy secrecy_of(const struct secret_files *named, const char *directory, const char *name,
			const struct buf *content);
/* Likewise, but reads the file if it has at most `limit` bytes. */
enum secrecy secrecy_of_file(const struct secret_files *named, const char *directory,
			     const char *name, uint64_t limit);
bool secrecy_withholds(enum secrecy secrecy);
const char *secrecy_describe(enum secrecy secrecy); /* NULL for SECRECY_NONE */

enum credentials secrecy_credentials(const char *name);
bool secrecy_has_credentials(const char *path, enum credentials where);
void secrecy_redact(struct buf *text); /* removes user names and passwords from HTTP URLs */

#endif
