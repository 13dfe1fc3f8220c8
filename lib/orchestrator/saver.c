/* Writes checkpoints, and retries while the disk does not take them. */
#include "lib/orchestrator/saver.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/units.h"
#include "lib/orchestrator/halt.h"
#include "lib/orchestrator/heartbeat.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define RETRY_S 1.0
#define SERVE_S 0.05

enum { MOST_BYTES = 1 << 30 };

/* Returns 1 if the item must be written again. */
static int write_item(struct saver *saver, const struct saver_item *item, struct error *err)
{
	int status;

	saver->collect->likeness.best = item->best;
	heartbeat_away(saver->heartbeat); /* the disk may be slow */
	status = item->chunk.name
			 ? collect_chunk(saver->collect, &item->chunk, err)
			 : collect_end(saver->collect, item->chunk.step, item->elapsed_s, err);
	heartbeat_back(saver->heartbeat);
	if (status >= 0 || err->kind != ERROR_WRITE)
		return status < 0 ? -1 : 0;
	saver->why = *err;
	saver->failed = clock_now();
	return 1;
}

static void drop_first(struct saver *saver)
{
	struct control_chunk *chunk = &saver->items[saver->first++].chunk;

	saver->bytes -= sizeof(*saver->items) + chunk->length;
	free(chunk->name);
	free((void *)(uintptr_t)chunk->bytes); /* a copy */
}

void saver_release(struct saver *saver)
{
	while (saver->first < saver->count)
		drop_first(saver);
	free(saver->items);
	saver->items = NULL;
	saver->first = saver->count = 0;
}

int saver_retry(struct saver *saver, struct error *err)
{
	int status = 0;

	if (!saver->count || clock_now() < saver->failed + RETRY_S)
		return 0;
	while (saver->first < saver->count &&
	       (status = write_item(saver, &saver->items[saver->first], err)) == 0)
		drop_first(saver);
	if (status == 0)
		log_info("checkpoints can be written again");
	if (status <= 0)
		saver_release(saver);
	return status < 0 ? -1 : 0;
}

/* The grace period of a mere change of hosts does not run out during a wait. */
static bool is_stopped(struct halt *halt)
{
	if (halt->holding && !stop_signal())
		halt->deadline = clock_now() + halt->grace_s;
	halt_take_signal(halt, true);
	if (stop_signal() && !halt->holding)
		halt_pause(halt, halt->usual_s);
	return halt_aborts(halt, IGNORE_ERROR);
}

int saver_wait(struct saver *saver, struct error *err)
{
	double began = clock_now();

	for (bool logged = false; saver_retry(saver, err) == 0; logged = true) {
		if (!saver->count)
			return 0;
		if (is_stopped(saver->halt) || clock_now() > began + RUNDIR_WAIT_S) {
			saver_release(saver);
			return error_set(err, "%s", saver->why.text);
		}
		if (!logged)
			log_warn("the newest weights are only in memory; waiting up to %s until "
				 "'%s' can be written; free some disk space; a stop or Ctrl-C "
				 "discards the weights after the --grace period",
				 units_show_seconds(stop_signal()
							    ? saver->halt->deadline - clock_now()
							    : RUNDIR_WAIT_S)
					 .text,
				 saver->collect->dir);
		if (saver->alerts)
			alert_pause(saver->alerts, ALERT_WAIT, clock_now() - began,
				    saver->why.text);
		heartbeat_serve(saver->heartbeat);
		clock_sleep(SERVE_S);
	}
	return -1;
}

int saver_add(struct saver *saver, const struct saver_item *item, struct error *err)
{
	int status = saver->count ? 1 : write_item(saver, item, err);
	const struct control_chunk *chunk = &item->chunk;
	struct saver_item *copy;

	if (status <= 0)
		return status;
	if (!saver->count) {
		log_warn("%s; keeping the checkpoint in memory until it can be written", err->text);
		saver->most_bytes = numbers_min(limit_memory().available_bytes / 4, MOST_BYTES);
	}
	saver->items = xgrow(saver->items, saver->count, sizeof(*saver->items));
	copy = &saver->items[saver->count++];
	*copy = *item;
	if (chunk->name) {
		copy->chunk.name = xstrdup(chunk->name);
		copy->chunk.bytes = memcpy(xmalloc(chunk->length), chunk->bytes, chunk->length);
	}
	saver->bytes += sizeof(*copy) + chunk->length;
	return saver->bytes > saver->most_bytes ? saver_wait(saver, err) : 0;
}
