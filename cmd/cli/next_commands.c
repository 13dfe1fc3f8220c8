/* Suggests the commands that use the results of a finished run. */
#include "cmd/cli/next_commands.h"

#include <stdio.h>

#include "cmd/cli/output.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/rundir/run_file.h"
#include "runtime/data/core/data.h"

/* Not a table, because a wrapped command could not be pasted into a shell. */
static void add_command(struct buf *out, const char *name, const char *dir, const char *rest)
{
	SCOPED_FREE char *path = output_path(dir, false);

	buf_addf(out, "%s dstrain %s %s%s\n", out->length ? "     " : "next:", name,
		 shell_path(path).text, rest);
}

static void add_model_commands(struct buf *out, const struct json *result,
			       const struct settings *recipe)
{
	const char *dir = json_get_text(result, "run_dir");
	struct part data = { .entry = registry_find(&data_formats,
						    recipe_value(recipe, "data.format", "")) };

	if (json_get(result, "model") && !recipe_is(recipe, "data.where", "hosts"))
		add_command(out, "eval", dir, "");
	if (!data.entry)
		return;
	if (PART_AS(&data, struct data_format)->rows)
		add_command(out, "predict", dir, " NEW_DATA");
	else if (recipe_is(recipe, "data.format", "chat"))
		add_command(out, "sample", dir, " --chat --prompt Hello");
	else if (recipe_is(recipe, "data.format", "text") ||
		 recipe_value(recipe, "data.tokenizer", "")[0])
		add_command(out, "sample", dir, "");
	if (recipe_value(recipe, "model.pretrained", "")[0])
		add_command(out, "export", dir, " --format transformers -o tuned");
}

void next_commands_print(const struct json *result, const char *reported)
{
	SCOPED(settings_release) struct settings recipe = { 0 };
	SCOPED_BUF struct buf out = { 0 };

	/* Only its own script can run the model of a command. Personalised models need --host. */
	if (!json_get(result, "command") && json_get_count(result, "parameters", 1) &&
	    run_file_recipe(&recipe, json_get_text(result, "run_dir")) &&
	    !recipe_first(&recipe, "sync.only"))
		add_model_commands(&out, result, &recipe);
	add_command(&out, "report", reported, "");
	printf("\n%s", buf_text(&out));
}
