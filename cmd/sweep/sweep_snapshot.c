/* The snapshots of a sweep's script or launched program, which all its runs share. */
#include "cmd/sweep/sweep_snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/sweep/sweep_run.h"
#include "cmd/train/train_snapshot.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/rundir/rundir.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

/* Runs with the same program have the same file. Caller frees. */
static char *packed_path(const struct sweep_run *run)
{
	const struct code_source *source = &run->source;
	SCOPED_FREE char *program =
		path_join(source->directory, source->program ? source->program : "");
	SCOPED_FREE char *records = path_parent(run->record);
	SCOPED_FREE char *absolute = path_absolute(records);
	char digest[DIGEST_HEX];

	digest_bytes(digest, program, strlen(program));
	return xasprintf("%s/%.16s.snapshot", absolute, digest);
}

static int write_packed(const struct sweep_run *run, struct error *err)
{
	SCOPED_FREE char *records = path_parent(run->record);
	SCOPED_BUF struct buf packed = { 0 };

	if (dir_make(records, err) < 0 || train_snapshot_pack(&run->source, &packed, err) < 0)
		return -1;
	return file_write(run->snapshot, packed.data, packed.length, err);
}

static int check_packed(const struct sweep_run *run, struct error *err)
{
	SCOPED(code_snapshot_release) struct code_snapshot code = { 0 };
	SCOPED_BUF struct buf names = { 0 };
	int status = code_snapshot_unpack(&code, run->snapshot, err);

	if (status == 0 && code_snapshot_compare(&code, &run->source, &names))
		log_warn("the sweep uses the code snapshot taken at its start, without your "
			 "changes to %s; add --allow-changes to use them in the remaining runs, or "
			 "choose another --run-dir",
			 buf_text(&names));
	return status;
}

int sweep_snapshots_prepare(struct sweep_run *runs, size_t count, bool allow_changes,
			    struct error *err)
{
	bool keeps = false;
	int status = 0;

	unsetenv(RUNDIR_SNAPSHOT);
	for (size_t i = 0; i < count; i++)
		keeps |= runs[i].state != SWEEP_NEW && !allow_changes;
	for (size_t i = 0; i < count && status == 0 && runs[i].source.directory; i++) {
		struct sweep_run *run = &runs[i];
		size_t first = 0;

		run->snapshot = packed_path(run);
		while (strcmp(runs[first].snapshot, run->snapshot) != 0)
			first++;
		if (first == i)
			status = keeps && file_exists(run->snapshot) ? check_packed(run, err)
								     : write_packed(run, err);
	}
	return status;
}
