/* The last safe copy of a run's work. */
#include "lib/rundir/safe_copy.h"

#include <math.h>
#include <sys/stat.h>

#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"
#include "lib/checkpoint/names.h"
#include "lib/protocol/backup_store.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"

enum { SHOWN_PLACES = 4 };

static struct json *read_backup(const char *run_dir, enum backup_kind kind)
{
	SCOPED_FREE char *name = xasprintf(RUNDIR_BACKUP, (int)kind);

	return run_file_json(run_dir, name);
}

/* Small checkpoints are written to the run directory at once. */
static struct json *find_checkpoint(const char *run_dir)
{
	SCOPED_FREE char *dir = path_join(run_dir, RUNDIR_CHECKPOINTS);
	size_t count = 0;
	struct collect_found *found = collect_list(dir, &count);
	struct json *json = NULL;
	struct stat about;

	for (size_t i = count; !json && i-- > 0;) {
		SCOPED_FREE char *manifest = path_join(found[i].path, CHECKPOINT_MANIFEST);

		if (found[i].unfinished || stat(manifest, &about) < 0)
			continue;
		json = json_object_new();
		json_add_text(json, "name", path_base(found[i].path));
		json_add_real(json, "time", (double)about.st_mtime);
		json_add_text(json_add_array(json, "places"), NULL, SAFE_COPY_HERE);
		json_add_real(json, "home_time", (double)about.st_mtime);
	}
	collect_found_free(found, count);
	return json;
}

/* Returns the newer copy, and takes ownership of `own`, which may be NULL. */
static struct json *take_second(struct json *own, const struct json *second)
{
	double time = json_get_real(second, "time", 0);
	struct json *places;

	if (time < json_get_real(own, "time", 0))
		return own;
	own = own ? own : json_object_new();
	json_copy_member(own, json_get(second, "backup"), "name");
	json_copy_member(own, second, "time");
	places = json_add_array(own, "places");
	json_add_text(places, NULL, json_get_text(second, "coordinator"));
	json_add_text(places, NULL, json_get_text(second, "copy"));
	if (time == json_get_real(own, "home_time", 0))
		json_add_text(places, NULL, SAFE_COPY_HERE);
	return own;
}

void safe_copy_add(struct json *facts, const char *run_dir)
{
	bool is_command = json_get(facts, "command");
	struct json *json = read_backup(run_dir, is_command ? BACKUP_OUTPUTS : BACKUP_CHECKPOINTS);

	if (!json)
		json = find_checkpoint(run_dir);
	if (!json)
		json = read_backup(run_dir, BACKUP_OUTPUTS);
	if (run_file_exists(run_dir, RUNDIR_UNATTENDED) &&
	    json_get_real(json, "time", 0) == json_get_real(json, "home_time", -1))
		json_add_text(json_add_array(json, "places"), NULL, SAFE_COPY_HERE);
	if (json_get(json_get(facts, SAFE_COPY_SECOND), "time"))
		json = take_second(json, json_get(facts, SAFE_COPY_SECOND));
	if (json_get(facts, SAFE_COPY_WARNING)) {
		json = json ? json : json_object_new();
		json_add_text(json, "warning", json_get_text(facts, SAFE_COPY_WARNING));
	}
	json_remove(facts, SAFE_COPY_SECOND);
	json_remove(facts, SAFE_COPY_WARNING);
	if (json_get(json, "time"))
		json_add_real(json, "age_s",
			      fmax(clock_wall() - json_get_real(json, "time", 0), 0));
	if (json)
		json_add(facts, "backup", json);
}

char *safe_copy_show(const struct json *facts)
{
	const struct json *json = json_get(facts, "backup"), *places = json_get(json, "places");
	const char *name = json_get_text_or(json, "name", "");
	size_t count = json_size(places);
	struct buf text = { 0 };

	if (!json_get(json, "time"))
		return json ? xstrdup("none") : NULL;
	buf_addf(&text, "%s, %s old, on ", name[0] ? name : "output files",
		 units_show_seconds(json_get_real(json, "age_s", 0)).text);
	for (size_t i = 0; i < count; i++) {
		const char *separator = i + 1 < count ? ", " : " and ";

		if (i == 2 && count > SHOWN_PLACES) {
			buf_addf(&text, ", %zu other hosts", count - 3);
			i = count - 2;
		} else if (json_text(json_at(places, i))) {
			buf_addf(&text, "%s%s", i ? separator : "", json_text(json_at(places, i)));
		}
	}
	utf8_mask_controls(text.data);
	return buf_take(&text);
}
