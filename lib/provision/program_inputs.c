/* The files and directories that a program reads besides those of its own directory. */
#define _DEFAULT_SOURCE /* realpath, GLOB_BRACE */
#include "lib/provision/program_inputs.h"

#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/protocol/file_rules.h"
#include "lib/protocol/snapshot.h"
#include "lib/provision/code_snapshot.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/system/file.h"
#include "lib/system/folder.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

enum {
	PACK_BYTES = 16 << 20, /* on average; a file of this size travels by itself */
	NAMED_BYTES = 1 << 20, /* so does one of this size that the user names */
	KEY_BYTES = 16 << 10,  /* a larger file is not searched for a private key */
};

struct member {
	char *path, *name;
	struct program_input *input;
	bool named; /* by the user, without wildcards */
};

struct sending {
	struct program_inputs *inputs;
	struct provision_files *files;
	const struct code_snapshot *code;
	struct member *members;
	size_t count;
	struct pack pack;
	const struct program_input *packed; /* the input of the files in `pack` */
};

/* Returns the absolute form of a value. Caller frees. */
static char *resolve(const struct program_inputs *inputs, const char *pattern)
{
	SCOPED_FREE char *expanded = path_expand(pattern);

	return path_resolve(inputs->directory, expanded);
}

char *program_inputs_pattern(const struct program_inputs *inputs, const char *pattern)
{
	SCOPED_FREE char *expanded = path_expand(pattern);
	SCOPED_BUF struct buf escaped = { 0 };

	for (const char *c = inputs->directory; *c; c++)
		buf_addf(&escaped, "%s%c", strchr("*?[]{}\\", *c) ? "\\" : "", *c);
	return path_resolve(buf_text(&escaped), expanded);
}

static void add_matches(struct directory *out, const char *pattern)
{
	struct ignore ignore = { 0 };
	SCOPED_FREE char *rules_of = NULL;
	glob_t found = { 0 };

	glob(pattern, GLOB_BRACE, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		char *path = path_resolve("/", found.gl_pathv[i]), *parent = path_parent(path);

		if (!rules_of || strcmp(parent, rules_of) != 0) {
			ignore_keep(&ignore, 0);
			ignore_read_parents(&ignore, path, IGNORE_OWN);
		}
		free(rules_of);
		rules_of = parent;
		if (!ignore_has(&ignore, path, folder_is(path)))
			directory_add(out, xstrdup(path));
		free(path);
	}
	ignore_keep(&ignore, 0);
	globfree(&found);
}

static int expand(struct program_inputs *inputs, struct program_input *input, struct error *err)
{
	SCOPED_FREE char *path = resolve(inputs, input->pattern);
	SCOPED_FREE char *pattern = program_inputs_pattern(inputs, input->pattern);

	if (file_exists(path))
		directory_add(&input->matches, xstrdup(path));
	else
		add_matches(&input->matches, pattern);
	if (input->matches.count == 0 || !input->pattern[0])
		return error_set(err, "inputs: no file matches '%s' (relative paths start at '%s')",
				 input->pattern, inputs->directory);
	for (size_t i = 0; i < input->matches.count; i++) {
		const char *below = path_below(input->matches.names[i], inputs->directory);

		if (below && *below)
			return error_set(err,
					 "inputs: '%s' contains the program's directory; name only "
					 "the files and directories that the program reads",
					 input->matches.names[i]);
	}
	return 0;
}

int program_inputs_find(struct program_inputs *out, const struct opt_texts *patterns,
			const char *directory, struct error *err)
{
	SCOPED_FREE char *absolute = path_absolute(directory);
	struct program_inputs inputs = { .directory = path_resolve("/", absolute),
					 .count = patterns->count };

	inputs.entries = xcalloc(inputs.count, sizeof(*inputs.entries));
	for (size_t i = 0; i < inputs.count; i++) {
		inputs.entries[i].pattern = patterns->values[i];
		if (expand(&inputs, &inputs.entries[i], err) < 0) {
			program_inputs_release(&inputs);
			return -1;
		}
	}
	*out = inputs;
	return 0;
}

/* The name of a path, without regard to symbolic links. Caller frees. */
static char *plain_name(const struct program_inputs *inputs, const char *path)
{
	const char *name = path_below(inputs->directory, path);

	return name ? xstrdup(name) : xasprintf(SNAPSHOT_OUTSIDE "%s", path);
}

char *program_inputs_name(const struct program_inputs *inputs, const char *path)
{
	char *name = snapshot_map_path(&inputs->paths, path, NULL);

	return name ? name : plain_name(inputs, path);
}

/* Caller frees. */
static char *relative_path(const char *directory, const char *path)
{
	SCOPED_FREE char *common = xstrdup(directory);
	struct buf relative = { 0 };

	while (!path_below(common, path)) {
		*strrchr(common, '/') = '\0';
		buf_addf(&relative, "../");
	}
	buf_addf(&relative, "%s", path_below(common, path));
	return buf_take(&relative);
}

/* Records every way in which a program may refer to an input. */
static void add_paths(struct program_inputs *inputs, const char *path)
{
	SCOPED_FREE char *name = plain_name(inputs, path), *home = path_expand("~");
	SCOPED_FREE char *real = realpath(path, NULL);
	SCOPED_FREE char *relative = relative_path(inputs->directory, path);
	SCOPED_FREE char *tilde =
		path_below(home, path) ? path_join("~", path_below(home, path)) : NULL;

	snapshot_put_path(&inputs->paths, path, name, false);
	if (real && strcmp(real, path) != 0)
		snapshot_put_path(&inputs->paths, real, name, false);
	if (tilde)
		snapshot_put_path(&inputs->paths, tilde, name, false);
	if (!path_below(inputs->directory, path))
		snapshot_put_path(&inputs->paths, relative, name, false);
}

/* A program may be given the directory that holds its inputs. */
static void add_parent(struct program_inputs *inputs, const char *path)
{
	SCOPED_FREE char *parent = path_parent(path), *name = plain_name(inputs, parent);

	if (!path_below(parent, inputs->directory))
		snapshot_put_path(&inputs->paths, parent, name, true);
}

static void add_member(struct sending *sending, struct program_input *input, char *path, bool named)
{
	ARRAY_APPEND(sending->members, sending->count,
		     (struct member){ path, plain_name(sending->inputs, path), input, named });
}

static int list_members(struct sending *sending, struct program_input *input, struct error *err)
{
	SCOPED_FREE char *literal = resolve(sending->inputs, input->pattern);
	size_t before = sending->count;

	add_parent(sending->inputs, input->matches.names[0]);
	for (size_t i = 0; i < input->matches.count; i++) {
		const char *path = input->matches.names[i];
		SCOPED(directory_release) struct directory found = { 0 };

		add_paths(sending->inputs, path);
		if (!folder_is(path))
			add_member(sending, input, xstrdup(path), strcmp(path, literal) == 0);
		else if (directory_list_input(&found, path, err) < 0)
			return -1;
		for (size_t k = 0; k < found.count; k++)
			add_member(sending, input, path_join(path, found.names[k]), false);
	}
	if (sending->count == before)
		log_warn("inputs: '%s' has no files to send", input->pattern);
	return 0;
}

static int compare_members(const void *a, const void *b)
{
	const struct member *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	if (order == 0)
		order = y->named - x->named;
	return order ? order : (x->input > y->input) - (x->input < y->input);
}

static enum secrecy classify(const struct sending *sending, const struct pack_file *file)
{
	static const char *const media[] = { ".jpg", ".jpeg", ".png",  ".webp", ".bmp",
					     ".tif", ".wav",  ".flac", ".mp3",	".npy",
					     ".npz", ".pt",   NULL };
	bool is_read = file->stamp.bytes <= KEY_BYTES && !path_has_extension(file->name, media);

	return secrecy_of_file(&sending->files->secrets, "", file->path + 1,
			       is_read ? KEY_BYTES : 0);
}

static int end_pack(struct sending *sending, struct error *err)
{
	SCOPED_FREE char *origin =
		sending->pack.count ? resolve(sending->inputs, sending->packed->pattern) : NULL;

	return origin ? provision_add_pack(sending->files, origin, &sending->pack, err) : 0;
}

/* Pack boundaries are content-defined: each depends on one file's name and size, so adding,
 * removing or changing a file does not affect the other packs. */
static bool ends_pack(const struct pack_file *file)
{
	char digest[DIGEST_HEX];
	uint32_t drawn = 0;

	digest_bytes(digest, file->name, strlen(file->name));
	sscanf(digest, "%8" SCNx32, &drawn);
	return drawn % PACK_BYTES < file->stamp.bytes + PACK_FILE_BYTES;
}

static int add_file(struct sending *sending, const struct member *member,
		    const struct pack_file *file, struct error *err)
{
	struct program_input *input = member->input;

	input->files++;
	input->bytes += file->stamp.bytes;
	if (file->stamp.bytes >= (member->named ? NAMED_BYTES : PACK_BYTES))
		return provision_add_large(sending->files, file->path, file->name, err);
	if (input != sending->packed && end_pack(sending, err) < 0)
		return -1;
	sending->packed = input;
	pack_add(&sending->pack, file);
	return ends_pack(file) ? end_pack(sending, err) : 0;
}

/* Code, and files with the credentials of package indexes, are left to provision_add_directory. */
static int send_member(struct sending *sending, const struct member *member, struct error *err)
{
	struct pack_file file = { .path = member->path, .name = member->name };
	enum credentials where = environment_credentials(&sending->files->environment, file.name);
	enum secrecy secrecy;

	if (!member->named && code_snapshot_find(sending->code, file.name))
		return 0;
	if (!member->named && secrecy_has_credentials(file.path, where)) {
		directory_add(&sending->inputs->withheld, xstrdup(file.name));
		return 0;
	}
	if (stop_signal())
		return error_set(err, "interrupted");
	if (file_stamp_read(&file.stamp, file.path, err) < 0)
		return -1;
	file.executable = access(file.path, X_OK) == 0;
	secrecy = member->named ? SECRECY_NONE : classify(sending, &file);
	directory_add(&sending->inputs->names, xstrdup(file.name));
	if (secrecy != SECRECY_NONE)
		provision_list(sending->files,
			       path_below(sending->inputs->directory, file.path) ? file.name
										 : file.path,
			       secrecy);
	if (file_rules_for_secrecy(FILE_INPUT, secrecy) != FILE_SEND)
		return 0;
	return add_file(sending, member, &file, err);
}

int program_inputs_add(struct program_inputs *inputs, struct provision_files *files,
		       const struct code_snapshot *code, struct error *err)
{
	struct sending sending = { .inputs = inputs, .files = files, .code = code };
	int status = 0;

	snapshot_put_path(&inputs->paths, inputs->directory, "", true);
	for (size_t i = 0; i < inputs->count && status == 0; i++)
		status = list_members(&sending, &inputs->entries[i], err);
	if (sending.count)
		qsort(sending.members, sending.count, sizeof(*sending.members), compare_members);
	for (size_t i = 0; i < sending.count && status == 0; i++)
		if (i == 0 || strcmp(sending.members[i].name, sending.members[i - 1].name) != 0)
			status = send_member(&sending, &sending.members[i], err);
	if (status == 0)
		status = end_pack(&sending, err);
	for (size_t i = 0; i < sending.count; i++) {
		free(sending.members[i].path);
		free(sending.members[i].name);
	}
	free(sending.members);
	pack_release(&sending.pack);
	return status < 0 ? error_prefix(err, "inputs") : 0;
}

void program_inputs_release(struct program_inputs *inputs)
{
	for (size_t i = 0; i < inputs->count; i++)
		directory_release(&inputs->entries[i].matches);
	free(inputs->entries);
	free(inputs->directory);
	directory_release(&inputs->names);
	directory_release(&inputs->withheld);
	buf_release(&inputs->paths);
	*inputs = (struct program_inputs){ 0 };
}
