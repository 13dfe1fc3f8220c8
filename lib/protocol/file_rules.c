/* Decides which files of a program's directory travel between hosts. A file may be in several
 * classes, and inherits those of its parents. The strictest action applies. */
#define _GNU_SOURCE /* FNM_CASEFOLD */
#include "lib/protocol/file_rules.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/snapshot.h"
#include "lib/system/file.h"

enum file_class {
	RUN,	     /* a run directory, which changes with every run */
	ENVIRONMENT, /* of Python, which is not portable */
	OF_TOOL,     /* the state of git, Python or dstrain */
	GIT_LINK,    /* the file .git of a submodule or work tree */
	CACHE,
	HIDDEN,	  /* a hidden directory */
	PERSONAL, /* a tool's history or credentials; in a home directory, any hidden file */
	SETTINGS,
	GIT_IGNORED,
	IGNORED, /* by .dstrainignore */
	SUSPECT, /* this class and the next depend on the contents; see secrecy.h */
	SECRET,
};

/* Output directories are usually ignored, so other ranks must be able to read ignored files. */
/* clang-format off */
static const enum file_action actions[][FILE_ROUTES] = {
	/*                upload     input      output     local      sharing */
	[RUN]         = { FILE_SKIP, FILE_SKIP, FILE_SKIP, FILE_SKIP, FILE_SKIP },
	[ENVIRONMENT] = { FILE_SKIP, FILE_SKIP, FILE_HOLD, FILE_HOLD, FILE_SKIP },
	[OF_TOOL]     = { FILE_HOLD, FILE_SKIP, FILE_HOLD, FILE_SEND, FILE_SKIP },
	[GIT_LINK]    = { FILE_HOLD, FILE_SKIP, FILE_SEND, FILE_HOLD, FILE_SKIP },
	[CACHE]       = { FILE_SEND, FILE_SEND, FILE_HOLD, FILE_SEND, FILE_SEND },
	[HIDDEN]      = { FILE_HOLD, FILE_SEND, FILE_SEND, FILE_SEND, FILE_HOLD },
	[PERSONAL]    = { FILE_HOLD, FILE_SEND, FILE_SEND, FILE_HOLD, FILE_HOLD },
	[SETTINGS]    = { FILE_SEND, FILE_SEND, FILE_SEND, FILE_SEND, FILE_HOLD },
	[GIT_IGNORED] = { FILE_HOLD, FILE_SEND, FILE_SEND, FILE_SEND, FILE_HOLD },
	[IGNORED]     = { FILE_SKIP, FILE_SKIP, FILE_SEND, FILE_HOLD, FILE_HOLD },
	[SUSPECT]     = { FILE_SEND, FILE_SEND, FILE_SEND, FILE_SKIP, FILE_HOLD },
	[SECRET]      = { FILE_SKIP, FILE_HOLD, FILE_SEND, FILE_SKIP, FILE_SKIP },
};
/* clang-format on */

static const char *const of_tools[] = { ".git", "__pycache__", ".dstrain-*", NULL };
static const char *const cache_files[] = { "*.pyc", ".nfs*", ".*.sw?", NULL };
static const char *const cache_directories[] = {
	".cache",      ".*_cache",     ".ipynb_checkpoints",
	".nv",	       ".triton",      "torchinductor_*",
	"*.egg-info",  "node_modules", "models--*",
	"datasets--*", NULL,
};
static const char *const personal[] = {
	".*history*",	 ".*hst",      ".*rc",	   ".*profile", ".*token*", ".*secret*",
	".*credential*", ".*pass*",    ".*key*",   ".*auth*",	".*.cnf",   ".*.sw?",
	".s3cfg",	 ".boto",      ".viminfo", ".DS_Store", "._*",	    ".nfs*",
	".coverage*",	 ".gitconfig", NULL,
};
static const char *const settings[] = { ".*",	 "*.yaml",	 "*.yml",    "*.env", "*.key",
					"*.pem", "*credential*", "*secret*", NULL };

struct file_parent {
	char *name; /* "" or "a/b/" */
	enum file_action action;
	size_t git, own; /* the numbers of patterns that apply in it */
};

static bool contains(const struct file_rules *rules, const char *directory, const char *entry)
{
	SCOPED_FREE char *path = xasprintf("%s/%s/%s", rules->root, directory, entry);

	return file_exists(path);
}

static bool is_ignored(const struct file_rules *rules, const struct ignore *ignore,
		       const char *name, bool is_dir)
{
	SCOPED_FREE char *path = ignore->count ? xasprintf("%s%s", rules->base, name) : NULL;

	return path && ignore_has(ignore, path, is_dir);
}

static bool is_in(const struct file_rules *rules, enum file_class kind, const char *name,
		  bool is_dir)
{
	const char *base = path_base(name);
	bool is_git_link = !is_dir && strcmp(base, ".git") == 0;

	switch (kind) {
	case RUN:
		return is_dir && contains(rules, name, "recipe.yaml") &&
		       contains(rules, name, "hosts.yaml") && contains(rules, name, "lock");
	case ENVIRONMENT:
		return is_dir && (contains(rules, name, "pyvenv.cfg") ||
				  contains(rules, name, "conda-meta/history"));
	case OF_TOOL: return !is_git_link && path_matches(base, of_tools, 0);
	case GIT_LINK: return is_git_link;
	case CACHE:
		if (path_below(SNAPSHOT_SAVED, name) ||
		    (path_below(SNAPSHOT_OUTSIDE, name) && strcmp(base, ".cache") == 0))
			return false; /* the user has chosen this location */
		if (!is_dir)
			return path_matches(base, cache_files, 0);
		return path_matches(base, cache_directories, 0) ||
		       contains(rules, name, "CACHEDIR.TAG") || contains(rules, name, "conda-meta");
	case HIDDEN: return is_dir && base[0] == '.';
	case PERSONAL:
		return !is_dir && base[0] == '.' &&
		       ((rules->is_home && base == name) ||
			path_matches(base, personal, FNM_CASEFOLD));
	case SETTINGS: return path_matches(base, settings, 0);
	case GIT_IGNORED: return is_ignored(rules, &rules->git, name, is_dir);
	case IGNORED: return is_ignored(rules, &rules->own, name, is_dir);
	default: return false;
	}
}

static enum file_action action_of(const struct file_rules *rules, enum file_class kind)
{
	enum file_action action = actions[kind][rules->route];

	return action == FILE_HOLD && rules->requested ? FILE_SEND : action;
}

static const struct file_parent *innermost(const struct file_rules *rules)
{
	return &rules->parents[rules->depth - 1];
}

/* Tests only the classes that could change the result. */
static enum file_action classify(const struct file_rules *rules, const char *name, bool is_dir)
{
	enum file_action action = innermost(rules)->action;

	for (enum file_class kind = RUN; kind < SUSPECT; kind++)
		if (action_of(rules, kind) > action && is_in(rules, kind, name, is_dir))
			action = action_of(rules, kind);
	return action;
}

/* Takes ownership of `name`. */
static void enter(struct file_rules *rules, char *name, enum file_action action)
{
	SCOPED_FREE char *path = xasprintf("%s%s", rules->base, name);

	if (action_of(rules, GIT_IGNORED) > action)
		ignore_read(&rules->git, path, IGNORE_GIT);
	if (action_of(rules, IGNORED) > action)
		ignore_read(&rules->own, path, IGNORE_OWN);
	ARRAY_APPEND(rules->parents, rules->depth,
		     (struct file_parent){ name, action, rules->git.count, rules->own.count });
}

struct file_rules file_rules_open(const char *root, enum file_route route, bool requested)
{
	SCOPED_FREE char *given = path_absolute(root), *home = path_expand("~");
	SCOPED_FREE char *path = path_resolve("/", given);
	struct file_rules rules = { .root = root, .route = route, .requested = requested };
	bool reads_git = action_of(&rules, GIT_IGNORED) != FILE_SEND;

	rules.base = xasprintf("%s/", path[1] ? path : "");
	rules.is_home = path_below(path, home);
	if (reads_git && contains(&rules, ".", ".git"))
		ignore_read(&rules.git, rules.base, ".git/info/exclude");
	else if (reads_git)
		ignore_read_parents(&rules.git, path, IGNORE_GIT);
	if (action_of(&rules, IGNORED) != FILE_SEND)
		ignore_read_parents(&rules.own, path, IGNORE_OWN);
	if (route != FILE_INPUT) { /* a program runs even in a directory that is itself ignored */
		ignore_admit(&rules.git, rules.base);
		ignore_admit(&rules.own, rules.base);
	}
	return rules;
}

enum file_action file_rules_for_name(struct file_rules *rules, const char *name)
{
	const char *slash;

	if (rules->depth == 0)
		enter(rules, xstrdup(""), FILE_SEND);
	while (strncmp(name, innermost(rules)->name, strlen(innermost(rules)->name)) != 0)
		free(rules->parents[--rules->depth].name);
	ignore_keep(&rules->git, innermost(rules)->git);
	ignore_keep(&rules->own, innermost(rules)->own);
	while ((slash = strchr(name + strlen(innermost(rules)->name), '/'))) {
		SCOPED_FREE char *parent = xstrndup(name, (size_t)(slash - name));

		enter(rules, xasprintf("%s/", parent), classify(rules, parent, true));
	}
	return *path_base(name) ? classify(rules, name, false) : innermost(rules)->action;
}

enum file_action file_rules_for_secrecy(enum file_route route, enum secrecy secrecy)
{
	if (secrecy == SECRECY_NONE)
		return FILE_SEND;
	return actions[secrecy_withholds(secrecy) ? SECRET : SUSPECT][route];
}

enum file_action file_rules_examine(struct file_rules *rules, const char *name, uint64_t limit,
				    enum secrecy *secrecy)
{
	SCOPED_FREE char *path = path_join(rules->root, name), *inside = xasprintf("%s/", name);
	struct stat about;
	mode_t mode = lstat(path, &about) == 0 ? about.st_mode : 0;
	enum file_action by_name = file_rules_for_name(rules, S_ISDIR(mode) ? inside : name);
	enum file_action by_secrecy;

	if (by_name == FILE_SKIP || !S_ISREG(mode))
		*secrecy = SECRECY_NONE;
	else if (secrecy_has_credentials(path, secrecy_credentials(name)))
		*secrecy = SECRECY_CREDENTIALS;
	else
		*secrecy = secrecy_of_file(&(struct secret_files){ 0 }, rules->root, name, limit);
	by_secrecy = file_rules_for_secrecy(rules->route, *secrecy);
	return by_secrecy > by_name ? by_secrecy : by_name;
}

void file_rules_release(struct file_rules *rules)
{
	while (rules->depth)
		free(rules->parents[--rules->depth].name);
	free(rules->parents);
	ignore_keep(&rules->git, 0);
	ignore_keep(&rules->own, 0);
	free(rules->base);
	*rules = (struct file_rules){ 0 };
}
