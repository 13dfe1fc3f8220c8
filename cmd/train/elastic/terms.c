/* The options of an elastic run, recorded in its directory for `resume` and `attach`. */
#include "cmd/train/elastic/terms.h"

#include "cmd/cli/train_flags.h"
#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/system/log.h"

static const struct field fields[] = {
	JSON_FIELD(terms, ranks, "ranks"),
	JSON_FIELD(terms, patience_s, "patience_s"),
	JSON_FIELD(terms, orphans_s, "orphans_s"),
	JSON_FIELD(terms, notify, "notify"),
	JSON_FIELD(terms, alert, "alert"),
	JSON_FIELD(terms, alert_s, "alert_after_s"),
	{ 0 },
};

void terms_record(const struct rundir *rundir, const struct train_flags *flags, const char *ranks)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct error err;

	json_add_text(json, "ranks", ranks);
	json_add_real(json, "patience_s", flags->patience_s);
	json_add_real(json, "orphans_s", flags->orphans_s);
	notify_record(json, "notify", flags->notify);
	notify_record(json, "alert", flags->alert);
	json_add_real(json, "alert_after_s", flags->alert_s);
	if (run_file_write_json(rundir->path, RUNDIR_ELASTIC, json, &err) < 0)
		log_warn("%s", err.text);
}

void terms_remove(const struct rundir *rundir)
{
	run_file_remove(rundir->path, RUNDIR_ELASTIC);
	run_file_remove(rundir->path, RUNDIR_POOL);
	run_file_remove(rundir->path, RUNDIR_FORMER);
	run_file_remove(rundir->path, RUNDIR_ORPHANS);
}

static bool terms_parse(struct terms *out, const char *run_dir, const char *name)
{
	SCOPED_JSON struct json *json = run_file_json(run_dir, name);

	*out = (struct terms){ 0 };
	if (json_get_text(json, "ranks"))
		fields_get_json(out, fields, json);
	return out->ranks;
}

/* Older runs have only the record of their orphans, which has the same keys. */
bool terms_read(struct terms *out, const char *run_dir)
{
	return terms_parse(out, run_dir, RUNDIR_ELASTIC) ||
	       terms_parse(out, run_dir, RUNDIR_ORPHANS);
}

void terms_release(struct terms *terms)
{
	fields_release(terms, fields);
	*terms = (struct terms){ 0 };
}
