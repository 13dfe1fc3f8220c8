/* Decides which files of a program's directory travel between hosts. */
#ifndef DSTRAIN_LIB_PROTOCOL_FILE_RULES_H
#define DSTRAIN_LIB_PROTOCOL_FILE_RULES_H

#include "lib/protocol/ignore.h"
#include "lib/protocol/secrecy.h"

enum file_route {
	FILE_UPLOAD,
	FILE_INPUT,
	FILE_OUTPUT,
	FILE_LOCAL_OUTPUT, /* also applies to outputs in the user's own directory */
	FILE_SHARING,
	FILE_ROUTES,
};

/* From lenient to strict. Keep in sync with dstrain/_files/rules.py. */
enum file_action {
	FILE_SEND,
	/* Travels only on request: if git lists the upload, the recipe names the input or output,
	 * the local output is part of a checkpoint, or the script reads the shared file. */
	FILE_HOLD,
	FILE_SKIP,
};

/* The rules for one directory and route. Zeroed is valid only for release. */
struct file_rules {
	const char *root; /* borrowed */
	char *base;	  /* the absolute root, with a final slash */
	enum file_route route;
	bool requested, is_home;
	struct ignore git, own;
	struct file_parent *parents; /* of the latest name, from the root down */
	size_t depth;
};

/* With `requested`, names get FILE_SEND instead of FILE_HOLD. */
struct file_rules file_rules_open(const char *root, enum file_route route, bool requested);
/* Applies the rules for a relative name and its parents. The name of a directory ends with a slash.
 * Successive names in one directory need no system calls. */
enum file_action file_rules_for_name(struct file_rules *rules, const char *name);
enum file_action file_rules_for_secrecy(enum file_route route, enum secrecy secrecy);
/* Applies both to whatever `name` is now, for a route that cannot redact credentials. Searches
 * files of up to `limit` bytes. */
enum file_action file_rules_examine(struct file_rules *rules, const char *name, uint64_t limit,
				    enum secrecy *secrecy);
void file_rules_release(struct file_rules *rules);

#endif
