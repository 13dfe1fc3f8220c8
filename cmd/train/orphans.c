/* Runs whose workers wait for another orchestrator if theirs dies. */
#include "cmd/train/orphans.h"

#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/flags.h"
#include "cmd/train/train.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/orchestrator/adoption.h"
#include "lib/orchestrator/runs.h"
#include "lib/orchestrator/survivors.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

enum { RECORD_BYTES = 1 << 16, MARK = 16 };

bool orphans_read(struct orphans *out, const char *run_dir)
{
	char *path = xasprintf("%s/%s", run_dir, RUN_ORPHANS);
	struct buf text = { 0 };
	struct json *json = NULL;
	struct error ignored;

	*out = (struct orphans){ 0 };
	if (file_read(&text, path, RECORD_BYTES, &ignored) == 0)
		json = json_parse(text.data, text.length, &ignored);
	if (json && json_get_text(json, "run") && json_get_text(json, "ranks")) {
		out->run = xstrdup(json_get_text(json, "run"));
		out->ranks = xstrdup(json_get_text(json, "ranks"));
		out->wait_s = json_get_real(json, "orphans_s", 0);
	}
	json_free(json);
	buf_release(&text);
	free(path);
	if (out->run && strspn(out->run, "0123456789abcdef") == MARK && !out->run[MARK])
		return true;
	orphans_release(out);
	return false;
}

void orphans_release(struct orphans *orphans)
{
	free(orphans->ranks);
	free(orphans->run);
	*orphans = (struct orphans){ 0 };
}

static void orphans_record(const struct train *train, const char *run)
{
	struct json *json = json_object_new();
	struct buf text = { 0 };
	struct error err;

	json_add_text(json, "run", run);
	json_add_text(json, "ranks", train->flags->ranks);
	json_add_real(json, "orphans_s", train->flags->orphans_s);
	json_print(json, 2, &text);
	if (rundir_write(&train->rundir, RUN_ORPHANS, text.data, text.length, &err) < 0)
		log_warn("%s", err.text);
	buf_release(&text);
	json_free(json);
}

size_t orphans_begin(const struct train *train, struct survivors *survivors,
		     const struct hosts *hosts)
{
	struct orphans last = { 0 };
	size_t count = 0;
	uint64_t number;
	struct error err;

	if (train->flags->orphans_s == 0)
		return 0;
	if (orphans_read(&last, train->rundir.path)) {
		snprintf(survivors->mark, sizeof(survivors->mark), "%s", last.run);
		count = adoption_run(survivors, hosts, &train->files, train->flags->fanout);
		log_info("%zu worker%s of the last orchestrator wait%s", count,
			 count == 1 ? "" : "s", count == 1 ? "s" : "");
	} else if (random_bytes(&number, sizeof(number), &err) == 0) {
		snprintf(survivors->mark, sizeof(survivors->mark), "%016" PRIx64, number);
	}
	orphans_record(train, survivors->mark);
	orphans_release(&last);
	return count;
}

void orphans_end(const struct train *train)
{
	char *path = rundir_file(&train->rundir, RUN_ORPHANS);

	unlink(path);
	free(path);
}
