/* Reads and writes the files of a run directory. */
#include "lib/rundir/run_file.h"

#include <stdint.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/config/yaml.h"
#include "lib/hosts/hosts_load.h"
#include "lib/rundir/layout.h"
#include "lib/stream/decode.h"
#include "lib/system/backlog.h"
#include "lib/system/file.h"

bool run_file_exists(const char *dir, const char *name)
{
	SCOPED_FREE char *path = path_join(dir, name);

	return file_exists(path);
}

void run_file_remove(const char *dir, const char *name)
{
	SCOPED_FREE char *path = path_join(dir, name);

	backlog_cancel(path);
	unlink(path);
}

struct json *run_file_json(const char *dir, const char *name)
{
	SCOPED_FREE char *path = path_join(dir, name);

	return file_read_json(path, SIZE_MAX / 2);
}

int run_file_write_json(const char *dir, const char *name, const struct json *json,
			struct error *err)
{
	SCOPED_FREE char *path = path_join(dir, name);
	SCOPED_BUF struct buf text = { 0 };

	json_print(json, 2, &text);
	return backlog_replace(path, text.data, text.length, err);
}

bool run_file_recipe(struct settings *out, const char *dir)
{
	SCOPED_FREE char *path = path_join(dir, RUNDIR_RECIPE);
	SCOPED(problems_release) struct problems problems = { 0 };
	SCOPED_BUF struct buf text = { 0 };

	/* Locations borrow the name. */
	return decode_file(&text, path, YAML_BYTES, IGNORE_ERROR) == 0 &&
	       recipe_parse(out, buf_text(&text), text.length, RUNDIR_RECIPE, &problems,
			    IGNORE_ERROR) == 0;
}

int run_file_hosts(struct hosts *out, const char *dir, const char *name, struct error *err)
{
	SCOPED_FREE char *path = path_join(dir, name);

	return hosts_load_stored(out, path, err);
}
