/* Sends the files of a user's directory to hosts. */
#define _DEFAULT_SOURCE /* realpath, strsep, DT_DIR */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/protocol/file_rules.h"
#include "lib/protocol/output_names.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/code_snapshot.h"
#include "lib/provision/directory.h"
#include "lib/provision/listing_order.h"
#include "lib/provision/program_inputs.h"
#include "lib/provision/provision.h"
#include "lib/system/child.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"

enum { MOST_FOLDERS = 5000, FOLDER_ENTRIES = 5000, MOST_ENTRIES = 50000 };

struct subfolder {
	char *name;	  /* "" or "a/b/" */
	bool is_nested;	  /* its parent is ignored */
	bool is_deferred; /* the children of an ignored directory inherit this */
	bool is_closed;	  /* it is not searched */
};

struct search {
	struct file_rules sent, shared;
	struct subfolder *queue;
	size_t count, entries;
};

#define GIT_S 60.0

enum { NOTICED_BYTES = 32 << 20, MOST_BYTES = 512 << 20 };

struct package {
	const char *path;
	const struct code_snapshot *code;    /* takes precedence over the directory */
	const struct program_inputs *inputs; /* take precedence over both */
	struct provision_files *out;
	struct directory directory;
	struct stat *about; /* of what each name leads to; st_mode 0: nothing to send */
	size_t files;
	uint64_t bytes;
	struct buf archive;
};

/* Queues the subdirectories, and returns true if the directory has any entry. */
static bool read_folder(struct search *search, const char *below, bool is_ignored)
{
	SCOPED_FREE char *path = path_join(search->sent.root, below);
	SCOPED_DIR DIR *dir = search->entries < MOST_ENTRIES ? opendir(path) : NULL;
	size_t count = 0;

	for (struct dirent *entry; dir && count < FOLDER_ENTRIES && (entry = readdir(dir));) {
		SCOPED_FREE char *name = xasprintf("%s%s/", below, entry->d_name);
		SCOPED_FREE char *whole = path_join(path, entry->d_name);
		bool is_closed = entry->d_type == DT_LNK || entry->d_name[0] == '.';

		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		count++;
		if (entry->d_type != DT_REG && search->count < MOST_FOLDERS && folder_is(whole) &&
		    file_rules_for_name(&search->shared, name) != FILE_SKIP)
			ARRAY_APPEND(search->queue, search->count,
				     (struct subfolder){ xstrdup(name), is_ignored,
							 .is_closed = is_closed });
	}
	search->entries += count;
	return !dir || count > 0;
}

static bool misleads(const char *root, const struct subfolder *folder)
{
	SCOPED_FREE char *module = xasprintf("%s/%s__init__.py", root, folder->name);
	struct output_number number;

	return folder->is_nested || (folder->name[0] && file_exists(module)) ||
	       (output_number_find(&number, folder->name) && number.is_labelled);
}

/* Searches breadth first. `name` is the root's name in the working directory. */
static void put_tree(struct buf *archive, struct buf *deferred, const char *root, const char *name,
		     enum file_route route)
{
	struct search search = { .sent = file_rules_open(root, route, false),
				 .shared = file_rules_open(root, FILE_SHARING, true) };

	ARRAY_APPEND(search.queue, search.count, (struct subfolder){ .name = xstrdup("") });
	for (size_t i = 0; i < search.count; i++) {
		struct subfolder folder = search.queue[i];
		SCOPED_FREE char *there = xasprintf("./%s/%s", name, folder.name);
		bool is_ignored = file_rules_for_name(&search.sent, folder.name) != FILE_SEND;
		size_t child = search.count;

		if (folder.is_closed ||
		    (read_folder(&search, folder.name, is_ignored) && misleads(root, &folder)))
			folder.is_deferred = true;
		for (; child < search.count; child++)
			search.queue[child].is_deferred = folder.is_deferred && is_ignored;
		if (folder.is_deferred)
			buf_add(deferred, there, strlen(there) + 1);
		else
			snapshot_put(archive,
				     &(struct snapshot_entry){ there, SNAPSHOT_FOLDER, "", 0 });
		free(folder.name);
	}
	free(search.queue);
	file_rules_release(&search.sent);
	file_rules_release(&search.shared);
}

/* Appends the subdirectories of a program's directory and of its inputs to an archive
 * (lib/protocol/snapshot.h). Searches very large trees only near their roots.
 *
 * Hosts need them even if none of their files is sent. A program would mistake some for a
 * checkpoint, a downloaded data set or a Python package. These are deferred: dstrain/_work_copy.py
 * creates them when the program writes to them. */
static void folders_put(struct buf *archive, const char *path, const struct program_inputs *inputs)
{
	SCOPED_BUF struct buf deferred = { 0 };
	char list[] = ".dstrain-folders";

	put_tree(archive, &deferred, path, "", FILE_UPLOAD);
	for (size_t i = 0; i < inputs->count; i++) {
		for (size_t k = 0; k < inputs->entries[i].matches.count; k++) {
			const char *input = inputs->entries[i].matches.names[k];
			SCOPED_FREE char *name =
				folder_is(input) ? program_inputs_name(inputs, input) : NULL;

			if (name)
				put_tree(archive, &deferred, input, name, FILE_INPUT);
		}
	}
	snapshot_put(archive, &(struct snapshot_entry){ list, SNAPSHOT_FILE, buf_text(&deferred),
							deferred.length });
}

/* Files that git tracks may have been deleted, and links may be broken. */
static void measure(struct package *package)
{
	package->about = xcalloc(package->directory.count, sizeof(*package->about));
	for (size_t i = 0; i < package->directory.count; i++) {
		SCOPED_FREE char *path = path_join(package->path, package->directory.names[i]);
		struct stat *about = &package->about[i];
		const struct code_file *code =
			code_snapshot_find(package->code, package->directory.names[i]);
		bool found = (!code || code->is_output) && stat(path, about) == 0;

		if (!found || (!S_ISREG(about->st_mode) && !S_ISDIR(about->st_mode)))
			*about = (struct stat){ 0 };
		if (S_ISDIR(about->st_mode))
			about->st_size = 0; /* it stays a link */
		package->files += about->st_mode != 0;
		package->bytes += (uint64_t)about->st_size;
	}
	package->files += package->code->count;
	package->bytes += package->code->bytes;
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
	SCOPED_FREE char *most = largest(package, many && package->bytes <= MOST_BYTES);
	struct units_text bytes = units_show_bytes((double)package->bytes);

	if (many || package->bytes > MOST_BYTES)
		return error_set(err,
				 "directory '%s' is too large to upload: %s in %s%zu files, mostly "
				 "in '%s'; name data in the recipe key inputs, and add files that "
				 "the program does not need to .dstrainignore",
				 package->path, bytes.text, many ? "more than " : "",
				 many ? (size_t)DIRECTORY_FILES : package->files, most);
	if (package->bytes > NOTICED_BYTES)
		log_info("the program's directory has %s, mostly in '%s', and is sent for every "
			 "run; hosts keep the files that the recipe key inputs names",
			 bytes.text, most);
	return 0;
}

/* A link to an input or to a directory in this one becomes relative, any other absolute. */
static int put_link(struct package *package, char *name, const char *path, struct error *err)
{
	SCOPED_FREE char *root = realpath(package->path, NULL), *leads = realpath(path, NULL);
	SCOPED_FREE char *input = NULL;
	SCOPED_BUF struct buf target = { 0 };
	const char *inside;

	if (!root || !leads)
		return error_set(err, "cannot open '%s': %s", path, strerror(errno));
	input = program_inputs_name(package->inputs, leads);
	inside = directory_covers(&package->inputs->names, input) ? input : path_below(root, leads);
	for (const char *slash = name; inside && (slash = strchr(slash, '/')); slash++)
		buf_addf(&target, "../");
	buf_addf(&target, "%s%s", inside ? "./" : "", inside ? inside : leads);
	snapshot_put(&package->archive,
		     &(struct snapshot_entry){ name, SNAPSHOT_LINK, target.data, target.length });
	return 0;
}

/* Lists a file, and returns true if it may be sent. `content` may be NULL. */
static bool admit(struct package *package, const char *name, const struct buf *content)
{
	struct provision_files *out = package->out;
	enum secrecy secrecy =
		environment_credentials(&out->environment, name) == CREDENTIALS_THROUGHOUT
			? SECRECY_CREDENTIALS
			: secrecy_of(&out->secrets, package->path, name, content);

	provision_list(out, name, secrecy);
	return file_rules_for_secrecy(FILE_UPLOAD, secrecy) == FILE_SEND;
}

/* Leaves out the credentials of package indexes. */
static void put_content(struct package *package, const struct code_file *file)
{
	struct code_file copy = { .name = file->name, .executable = file->executable };

	if (!admit(package, file->name, &file->content))
		return;
	if (environment_credentials(&package->out->environment, file->name) ==
	    CREDENTIALS_IN_URLS) {
		buf_add(&copy.content, buf_text(&file->content), file->content.length);
		secrecy_redact(&copy.content);
		file = &copy;
	}
	code_file_put(file, &package->archive);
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

/* A link gives way to the inputs that are named through it. */
static int put(struct package *package, size_t i, struct error *err)
{
	char *name = package->directory.names[i];
	SCOPED_FREE char *path = path_join(package->path, name);
	mode_t mode = package->about[i].st_mode;

	if (!mode || directory_covers(&package->inputs->names, name))
		return 0;
	if (!S_ISDIR(mode))
		return put_file(package, name, path, mode & S_IXUSR, err);
	return admit(package, name, NULL) ? put_link(package, name, path, err) : 0;
}

/* Merges the snapshot and the directory by name. */
static int put_all(struct package *package, struct error *err)
{
	const struct directory *directory = &package->directory;
	const struct code_snapshot *code = package->code;
	int status = 0;

	for (size_t i = 0, k = 0; status == 0 && (i < directory->count || k < code->count);) {
		if (k == code->count || (i < directory->count &&
					 strcmp(directory->names[i], code->files[k].name) < 0)) {
			status = put(package, i++, err);
			continue;
		}
		if (!code->files[k].is_output &&
		    !directory_has(&package->inputs->names, code->files[k].name))
			put_content(package, &code->files[k]);
		k++;
	}
	return status;
}

/* Lists the inputs with credentials of which the directory has no redacted copy. */
static void list_withheld(const struct package *package)
{
	const struct directory *withheld = &package->inputs->withheld;

	for (size_t i = 0; i < withheld->count; i++)
		if (!directory_has(&package->directory, withheld->names[i]))
			provision_list(package->out, withheld->names[i], SECRECY_CREDENTIALS);
}

static void put_order(struct package *package, struct buf *order)
{
	char name[] = LISTING_ORDER_SENT;

	if (!order->length)
		listing_order_take(order, package->path, &package->directory,
				   &package->inputs->names);
	snapshot_put(&package->archive, &(struct snapshot_entry){ name, SNAPSHOT_FILE,
								  buf_text(order), order->length });
}

/* Builds the stub of $0 in $1, and lists its files. `git status` needs the commit's tree, so a
 * replacement is used instead, which is empty if the user's files are unchanged. */
static const char stub_script[] =
	"set -e; t=$1; unset $(git rev-parse --local-env-vars); cd \"$0\"\n"
	"ids=$(git rev-parse HEAD 'HEAD^{tree}' --symbolic-full-name HEAD); set -- $ids\n"
	"changes=$(git --no-optional-locks status --porcelain -uno)\n"
	"git --no-replace-objects cat-file commit $1 >\"$t/commit\"\n"
	"tag=refs/tags/$(git describe --tags) || tag=HEAD\n"
	"mkdir \"$t/.git\"; cd \"$t/.git\"; export GIT_DIR=.\n"
	"mkdir -p objects refs/replace \"$(dirname $3)\" \"$(dirname $tag)\"\n"
	"echo $1 >$tag; echo \"ref: $3\" >HEAD; echo $1 >$3; echo $1 >shallow\n"
	"printf '[status]\\nshowUntrackedFiles=no\\n[core]\\nbare=false\\n' >config\n"
	"[ ${#1} = 40 ] ||\n"
	"printf 'repositoryFormatVersion=1\\n[extensions]\\nobjectFormat=sha256\\n' >>config\n"
	"git hash-object -w --literally -t commit --stdin <../commit >&2\n"
	"tree=$({ [ -z \"$changes\" ] || printf '100644 blob %s\\tuncommitted-changes\\n' \\\n"
	"$(git hash-object -w --stdin </dev/null); } | git mktree)\n"
	"[ $tree = $2 ] || echo $tree >refs/replace/$2\n"
	"cd ..; find .git -type f\n";

static void put_stub_files(struct buf *archive, const char *stub, char *names)
{
	for (char *name; (name = strsep(&names, "\n")) && *name;) {
		SCOPED_FREE char *path = path_join(stub, name);
		struct code_file file = { .name = name };

		if (file_read(&file.content, path, SIZE_MAX / 2, IGNORE_ERROR) == 0)
			code_file_put(&file, archive);
		buf_release(&file.content);
	}
}

/* Appends a .git that names the user's commit, if any, but has no files, history or settings. */
static void put_git_stub(struct buf *archive, const char *path)
{
	SCOPED(file_rules_release)
	struct file_rules rules = file_rules_open(path, FILE_UPLOAD, true);
	SCOPED_FREE char *root = xstrdup(rules.base), *command = xstrdup(stub_script);
	SCOPED_BUF struct buf names = { 0 };
	char shell[] = "/bin/sh", flag[] = "-c", stub[] = "/tmp/dstrain-git-XXXXXX";
	char *argv[] = { shell, flag, command, root, stub, NULL };

	if (file_rules_for_name(&rules, ".git/") != FILE_SEND || !mkdtemp(stub))
		return;
	if (owned_create(stub, "git", IGNORE_ERROR) == 0 &&
	    child_run(argv, GIT_S, &names, IGNORE_ERROR) == 0)
		put_stub_files(archive, stub, names.data);
	owned_remove(stub, "git", NULL, IGNORE_ERROR);
}

/* The token makes the archive differ from those of other runs. */
static int add_archive(struct package *package, struct error *err)
{
	struct provision_files *files = package->out;
	const struct buf *paths = &package->inputs->paths;
	char paths_name[] = SNAPSHOT_PATHS, token_name[] = ".dstrain-run";
	uint64_t token;

	if (random_bytes(&token, sizeof(token), err) < 0)
		return -1;
	snapshot_put(&package->archive,
		     &(struct snapshot_entry){ token_name, SNAPSHOT_FILE, &token, sizeof(token) });
	snapshot_put(&package->archive, &(struct snapshot_entry){ paths_name, SNAPSHOT_FILE,
								  buf_text(paths), paths->length });
	if (files->order)
		put_order(package, files->order);
	provision_add_part(files, package->path, &package->archive);
	return 0;
}

int provision_add_directory(struct provision_files *files, const char *path, const char *needed,
			    const struct code_snapshot *code, struct error *err)
{
	char root[] = "/";
	const struct program_inputs none = { .directory = root };
	struct package package = { .path = path,
				   .code = code,
				   .out = files,
				   .inputs = files->inputs ? files->inputs : &none };
	SCOPED_FREE char *script = needed ? path_join(path, needed) : NULL;
	int status = directory_list_except(&package.directory, path,
					   script && file_exists(script) ? needed : NULL,
					   &package.inputs->names, err);

	if (status == 0) {
		measure(&package);
		status = check_size(&package, err);
	}
	if (status == 0)
		status = put_all(&package, err);
	if (status == 0) {
		digest_bytes(files->directory_digest, package.archive.data, package.archive.length);
		list_withheld(&package);
		folders_put(&package.archive, path, package.inputs);
		if (!directory_covers(&package.inputs->names, ".git"))
			put_git_stub(&package.archive, path);
		status = add_archive(&package, err);
	}
	buf_release(&package.archive);
	directory_release(&package.directory);
	free(package.about);
	return status;
}
