/* Names of the checkpoint files that hold private tensors. */
#include "lib/checkpoint/private.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/manifest.h"

#define PREFIX "private-"

char *private_file(const char *host, size_t slot)
{
	char *name = xasprintf(PREFIX "%s-%zu.safetensors", host, slot);

	for (char *slash = name; (slash = strchr(slash, '/'));)
		*slash = '_';
	return name;
}

bool private_is_file(const char *name)
{
	return strncmp(name, PREFIX, strlen(PREFIX)) == 0;
}

bool private_in(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->file_count; i++)
		if (private_is_file(manifest->files[i].name))
			return true;
	return false;
}

/* Returns "HOST/SLOT", which the caller frees, or NULL for another kind of file. */
static char *owner_of(const char *name)
{
	const char *host, *dash;

	if (!private_is_file(name))
		return NULL;
	host = name + strlen(PREFIX);
	dash = strrchr(host, '-');
	if (!dash)
		return NULL;
	return xasprintf("%.*s/%.*s", (int)(dash - host), host, (int)strcspn(dash + 1, "."),
			 dash + 1);
}

static size_t slots_of(const struct manifest *manifest, const char *owner)
{
	size_t count = 0, length = strcspn(owner, "/") + 1;

	for (size_t i = 0; i < manifest->file_count; i++) {
		SCOPED_FREE char *other = owner_of(manifest->files[i].name);

		count += other && strncmp(other, owner, length) == 0;
	}
	return count;
}

const char *private_select(const struct manifest *manifest, const char *owner, struct error *err)
{
	SCOPED_BUF struct buf owners = { 0 };
	const char *found = NULL;

	for (size_t i = 0; i < manifest->file_count && !found; i++) {
		const char *name = manifest->files[i].name;
		SCOPED_FREE char *own = owner_of(name);

		if (!own)
			continue;
		if (slots_of(manifest, own) == 1 && !(owner && strchr(owner, '/')))
			own[strcspn(own, "/")] = '\0';
		if (owner && strcmp(own, owner) == 0)
			found = name;
		buf_addf(&owners, "%s%s", owners.length ? ", " : "", own);
	}
	if (!found && owner)
		error_set(err, "--host: '%s' does not name a personalised model; choose one of: %s",
			  owner, buf_text(&owners));
	else if (!found)
		error_set(err,
			  "this run has private layers (sync.only), so each host has its own "
			  "model; select one with --host: %s",
			  buf_text(&owners));
	return found;
}
