/* Applies the upload's rules for secrets to the files that scripts share at barriers. */
#include "lib/provision/barrier_secrecy.h"

#include <sys/stat.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/secrecy.h"
#include "lib/provision/environment/environment.h"
#include "lib/system/file.h"

enum { SEARCHED_BYTES = 1 << 20 }; /* reading checkpoints and long logs would delay each barrier */

/* A barrier copies files unchanged, so it withholds those that the upload would redact. */
static bool has_credentials(const char *directory, const char *name, const struct buf *content)
{
	SCOPED(environment_release) struct environment own = { .directory = xstrdup(directory) };
	enum environment_secrecy secrecy = environment_secrecy(&own, name);
	SCOPED_BUF struct buf redacted = { 0 };

	if (secrecy != ENVIRONMENT_REDACT)
		return secrecy == ENVIRONMENT_OMIT;
	buf_add(&redacted, buf_text(content), content->length);
	environment_redact(&redacted);
	return redacted.length != content->length;
}

const char *barrier_secrecy(const char *directory, const char *name)
{
	SCOPED_FREE char *path = path_join(directory, name);
	SCOPED_BUF struct buf content = { 0 };
	enum secrecy secrecy = SECRECY_CREDENTIALS;
	struct stat about;

	if (stat(path, &about) == 0 && S_ISREG(about.st_mode) && about.st_size <= SEARCHED_BYTES)
		file_read(&content, path, SEARCHED_BYTES, IGNORE_ERROR);
	if (!has_credentials(directory, name, &content))
		secrecy = secrecy_of(&(struct secret_files){ 0 }, directory, name, &content);
	return secrecy_withholds(secrecy) ? secrecy_describe(secrecy) : NULL;
}
