/* Adds the directory of the user's program to the uploads, and reports its secrets. */
#include "cmd/train/inputs/train_directory.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/train/inputs/train_snapshot.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/provision/program_inputs.h"
#include "lib/provision/provision.h"
#include "lib/system/log.h"

enum { NAMES_SHOWN = 5 };

/* Replaces `names` with those of the files of one kind. Returns false if there are none. */
static bool list_names(struct buf *names, const struct provision_files *files, enum secrecy secrecy)
{
	size_t count = 0;

	buf_release(names);
	for (size_t i = 0; i < files->listed_count; i++)
		if (files->listed[i].secrecy == secrecy && ++count <= NAMES_SHOWN)
			buf_addf(names, "%s'%s'", count > 1 ? ", " : "", files->listed[i].name);
	if (count > NAMES_SHOWN)
		buf_addf(names, " and %zu more", count - NAMES_SHOWN);
	return count > 0;
}

/* The run's own hosts file is usually in the directory, so it needs no message. */
static void log_secrets(const struct provision_files *files)
{
	SCOPED_BUF struct buf names = { 0 };

	if (list_names(&names, files, SECRECY_KEY))
		log_warn("private keys are not copied to the hosts: %s; if the program needs one, "
			 "name the file in the recipe key inputs",
			 buf_text(&names));
	if (list_names(&names, files, SECRECY_CREDENTIALS))
		log_warn("files with credentials are not copied to the hosts: %s; if the program "
			 "needs one, name the file in the recipe key inputs",
			 buf_text(&names));
	if (list_names(&names, files, SECRECY_OTHER_HOSTS))
		log_info("hosts files are not copied to the hosts: %s", buf_text(&names));
	if (list_names(&names, files, SECRECY_SSH))
		log_info("SSH files are not copied to the hosts: %s", buf_text(&names));
	if (list_names(&names, files, SECRECY_SUSPECT))
		log_warn("files that may hold secrets are copied to every host: %s; to keep them "
			 "here, add them to .dstrainignore",
			 buf_text(&names));
}

int train_directory_add(struct provision_files *files, struct program_inputs *inputs,
			const struct train_snapshot *snapshot, struct error *err)
{
	const struct code_source *source = &snapshot->source;

	files->inputs = inputs;
	if (program_inputs_add(inputs, files, &snapshot->code, err) < 0 ||
	    provision_add_directory(files, source->directory,
				    source->is_script ? source->program : NULL, &snapshot->code,
				    err) < 0)
		return -1;
	log_secrets(files);
	return 0;
}

static void print_listed(const struct provision_files *files, bool withheld)
{
	size_t count = 0;

	for (size_t i = 0; i < files->listed_count; i++) {
		const struct listed_file *file = &files->listed[i];

		if (secrecy_withholds(file->secrecy) != withheld)
			continue;
		if (count++ == 0)
			printf("files %s from %s:\n", withheld ? "not copied" : "copied",
			       files->inputs->directory);
		printf("  %s", shell_path(file->name).text);
		if (file->secrecy != SECRECY_NONE)
			printf(" (%s)", secrecy_describe(file->secrecy));
		printf("\n");
	}
}

static void print_inputs(const struct program_inputs *inputs)
{
	if (inputs->count)
		printf("inputs, unless cached:\n");
	for (const struct program_input *input = inputs->entries;
	     input < inputs->entries + inputs->count; input++)
		printf("  %s (%llu file%s, %s)\n", shell_path(input->pattern).text,
		       (unsigned long long)input->files, input->files == 1 ? "" : "s",
		       units_show_bytes((double)input->bytes).text);
}

void train_directory_print(const struct provision_files *files)
{
	if (!files->inputs)
		return;
	print_inputs(files->inputs);
	print_listed(files, false);
	print_listed(files, true);
}

void train_directory_add_json(const struct provision_files *files, struct json *to)
{
	const struct program_inputs *inputs = files->inputs;
	struct json *names, *list = inputs && inputs->count ? json_add_array(to, "inputs") : NULL;

	for (size_t i = 0; list && i < inputs->count; i++) {
		struct json *input = json_add_object(list, NULL);

		json_add_text(input, "name", inputs->entries[i].pattern);
		json_add_count(input, "files", inputs->entries[i].files);
		json_add_count(input, "bytes", inputs->entries[i].bytes);
	}
	if (files->listed_count == 0)
		return;
	names = json_add_array(to, "directory_files");
	for (size_t i = 0; i < files->listed_count; i++) {
		const struct listed_file *listed = &files->listed[i];
		struct json *file = json_add_object(names, NULL);

		json_add_text(file, "name", listed->name);
		json_add_bool(file, "copied", !secrecy_withholds(listed->secrecy));
		if (listed->secrecy != SECRECY_NONE)
			json_add_text(file, "note", secrecy_describe(listed->secrecy));
	}
}
