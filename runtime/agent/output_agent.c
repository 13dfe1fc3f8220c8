/* The service `outputs`: lists, sends and restores a program's output files on a host. */
#include "runtime/agent/output_agent.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/protocol/output_stream.h"
#include "lib/system/file.h"
#include "runtime/agent/confinement.h"
#include "runtime/agent/output_state.h"
#include "runtime/agent/work_copy.h"

struct output_agent {
	struct output_stream stream;
	char *root, *aside;
	char *temporary; /* differs between hosts, which may share the directory */
	bool is_copy, program_runs;
	uint64_t since_ns;
	struct opt_texts patterns;
	struct output_files copies, wanted;
};

static int take_setup(struct output_agent *agent, struct error *err)
{
	struct wire *wire = &agent->stream.payload;
	struct opt_texts *patterns = &agent->patterns;
	int type;

	if (output_receive(&agent->stream, err) != OUTPUT_SETUP)
		return error_set(err, "expected the list of outputs (protocol error)");
	agent->root = wire_get_text(wire);
	agent->aside = wire_get_text(wire);
	if (!confinement_allows_directory(agent->root) ||
	    (confinement_applies() && strstr(agent->aside, "..")))
		return error_set(err, "'%s' is not the run's directory", agent->root);
	agent->is_copy = wire_get_u8(wire);
	agent->temporary = xasprintf(".dstrain-output-%u", (unsigned)wire_get_u32(wire));
	agent->program_runs = wire_get_u8(wire);
	agent->since_ns = wire_get_u64(wire);
	while (wire->left && !wire->failed) {
		patterns->values = xgrow(patterns->values, patterns->count, sizeof(char *));
		patterns->values[patterns->count++] = wire_get_text(wire);
	}
	while ((type = output_receive(&agent->stream, err)) == OUTPUT_ENTRY) {
		struct output_file file = output_file_get(wire);

		output_files_add(&agent->copies, &file);
		free(file.name);
	}
	return type < 0 ? -1 : 0;
}

/* An output stays listed even if the user has since uploaded the same file, or it would seem
 * removed. */
static int omit_uploads(const struct output_agent *agent, struct output_files *files,
			struct error *err)
{
	SCOPED(output_files_release) struct output_files outputs = { 0 };
	size_t kept = 0;

	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];

		if (output_file_same(file, output_files_find(&agent->copies, file->name))) {
			output_files_add(&outputs, file);
			free(file->name);
		} else {
			files->entries[kept++] = *file;
		}
	}
	files->count = kept;
	if (work_copy_omit_installed(files, agent->root, err) < 0)
		return -1;
	for (size_t i = 0; i < outputs.count; i++)
		output_files_add(files, &outputs.entries[i]);
	output_files_sort(files);
	return 0;
}

/* A dangling link stands for another host's file until a rank reads it, and may outlive the ranks.
 */
static void clear_placeholders(const struct output_agent *agent, struct output_files *files)
{
	static const char prefix[] = "/proc/dstrain-remote/";
	size_t kept = 0;

	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];
		SCOPED_FREE char *path = path_join(agent->root, file->name);
		char start[sizeof(prefix)] = "";

		if (file->flags & OUTPUT_LINK && readlink(path, start, strlen(prefix)) > 0 &&
		    strcmp(start, prefix) == 0)
			file->flags = OUTPUT_RECEIVED;
		if (file->flags == OUTPUT_RECEIVED && !agent->program_runs) {
			output_remove(agent->root, file->name);
			free(file->name);
		} else {
			files->entries[kept++] = *file;
		}
	}
	files->count = kept;
}

static int send_listing(struct output_agent *agent, struct error *err)
{
	struct output_files files = { 0 };
	int status = output_files_list(&files, agent->root, &agent->patterns, err);

	if (status == 0 && agent->is_copy)
		status = omit_uploads(agent, &files, err);
	clear_placeholders(agent, &files);
	output_state_find(&files, agent->root, agent->since_ns);
	for (size_t i = 0; i < files.count && status == 0; i++)
		status = output_send_entry(&agent->stream, OUTPUT_ENTRY, &files.entries[i], err);
	output_files_release(&files);
	return status < 0 ? -1 : output_send(&agent->stream, OUTPUT_END, NULL, err);
}

static int restore(struct output_agent *agent, const struct output_file *file, struct error *err)
{
	SCOPED_FREE char *path = path_join(agent->root, agent->temporary);
	int status = agent->is_copy ? work_copy_create(agent->root, err) : 0;

	if (status == 0)
		status = output_receive_file(&agent->stream, file, path, err);
	if (status == 0)
		status = output_move(agent->root, agent->temporary, file->name, err);
	unlink(path);
	return status == 0 ? 0 : error_prefix(err, "%s", file->name);
}

/* Another host that shares the directory may have moved or replaced the file already. */
static int set_aside(const struct output_agent *agent, const struct output_file *file,
		     struct error *err)
{
	SCOPED_FREE char *name = path_join(agent->aside, file->name);
	int status = output_move(agent->root, file->name, name, err);

	return agent->is_copy ? 0 : status;
}

static int take_request(struct output_agent *agent, int type, struct error *err)
{
	struct output_file file = output_file_get(&agent->stream.payload);
	int status = 0;

	if (!output_matches_any(&agent->patterns, file.name))
		status = error_set(err, "'%s' is not an output (protocol error)", file.name);
	else if (type == OUTPUT_FILE)
		status = restore(agent, &file, err);
	else if (type == OUTPUT_ASIDE)
		status = set_aside(agent, &file, err);
	else
		output_files_add(&agent->wanted, &file);
	free(file.name);
	return status;
}

static int serve(struct output_agent *agent, struct error *err)
{
	int type;

	if (take_setup(agent, err) < 0 || send_listing(agent, err) < 0)
		return -1;
	while ((type = output_receive(&agent->stream, err)) != OUTPUT_END)
		if (type < 0 || take_request(agent, type, err) < 0)
			return -1;
	for (size_t i = 0; i < agent->wanted.count; i++)
		if (output_send_file(&agent->stream, agent->root, &agent->wanted.entries[i], err) <
		    0)
			return -1;
	return output_send(&agent->stream, OUTPUT_END, NULL, err);
}

/* The orchestrator reads the error only once it has sent all its files. */
static void report(struct output_stream *stream, struct error *err)
{
	SCOPED_BUF struct buf text = { 0 };
	int type = 0;

	wire_put_text(&text, err->text);
	if (output_send(stream, OUTPUT_ERROR, &text, err) == 0)
		while (type >= 0)
			type = output_receive(stream, err);
}

int output_agent_main(void)
{
	struct output_agent agent = { .stream = { .in = STDIN_FILENO, .out = STDOUT_FILENO } };
	struct error err;
	int status;

	signal(SIGPIPE, SIG_IGN);
	status = serve(&agent, &err);
	if (status < 0)
		report(&agent.stream, &err);
	opt_texts_release(&agent.patterns);
	output_files_release(&agent.copies);
	output_files_release(&agent.wanted);
	output_stream_release(&agent.stream);
	free(agent.temporary);
	free(agent.aside);
	free(agent.root);
	return status;
}
