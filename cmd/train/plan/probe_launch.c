/* Measures the links between hosts: starts a worker on each, and shows the progress. */
#include "cmd/train/plan/probe_launch.h"

#include "cmd/planning/network.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/launch.h"
#include "lib/protocol/control.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/rundir/progress.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

#define PLAIN_S 5.0 /* seconds between progress lines where none can be rewritten */

/* A recipe has to name a model and data; the workers of a probe build neither. */
const char probe_recipe[] = "data: {format: synthetic, samples: 1, features: 1, classes: 2}\n"
			    "model: {preset: softmax}\n"
			    "train: {batch: 10000000}\n"
			    "transport:\n  look: 0s\n";

static void probe_launch_show(struct probe_launch *probe, const struct survey_report *now)
{
	SCOPED_FREE char *full = NULL, *narrow = NULL;

	if (probe->quiet || !now->why || (!probe->live && clock_now() < probe->shown + PLAIN_S))
		return;
	full = xasprintf("probe: %s, %.0f s elapsed, %s sent, about %s left", now->why, now->done_s,
			 units_show_bytes(now->bytes).text, units_show_seconds(now->left_s).text);
	narrow = xasprintf("probe: about %s left", units_show_seconds(now->left_s).text);
	if (probe->live)
		progress_show(full, narrow);
	else
		log_progress("%s", full);
	probe->shown = clock_now();
}

/* A report without links keeps those of the report before. */
static int take_report(void *arg, const struct control_frame *frame, struct error *err)
{
	struct probe_launch *probe = arg;
	struct survey_report now;
	SCOPED_FREE char *text = xstrndup(frame->payload, frame->length);

	if (survey_report_parse(&now, text, err) < 0)
		return -1;
	probe_launch_show(probe, &now);
	if (!now.has_links) {
		now.has_links = probe->report.has_links;
		now.links = probe->report.links;
		now.streams = TAKE(probe->report.streams);
		probe->report.has_links = false;
	}
	survey_report_release(&probe->report);
	probe->report = now;
	return 0;
}

static void print_params(const struct probe_launch *probe, struct buf *out)
{
	struct survey_params params = probe->params;
	size_t slots = hosts_slots(probe->hosts), rank = 0;
	SCOPED_FREE const char **groups = xcalloc(slots, sizeof(*groups));

	for (size_t i = 0; i < probe->hosts->count; i++)
		for (size_t slot = 0; slot < probe->hosts->entries[i].slots; slot++) {
			groups[rank] = probe->hosts->entries[i].group;
			params.groups = groups[rank++] ? groups : params.groups;
		}
	survey_params_print(&params, probe->slots, slots, out);
}

enum supervise_end probe_launch(struct probe_launch *probe, struct error *err)
{
	SCOPED_BUF struct buf params = { 0 };
	struct launch launched = {
		.hosts = probe->hosts,
		.files = probe->files,
		.sessions = probe->sessions,
		.binary_only = probe->binary_only,
		.recipe = probe->recipe,
		.threads = probe->threads,
		.fanout = probe->fanout,
		.supervise = { .server = probe->server,
			       .elastic = probe->elastic,
			       .measured = take_report,
			       .measured_arg = probe },
	};
	enum supervise_end end;

	print_params(probe, &params);
	launched.probe = buf_text(&params);
	if (probe->live)
		log_before_line(progress_hide);
	end = launch(&launched, err);
	progress_hide();
	if (probe->report.has_links)
		routes_mark_links(probe->files->routes, &probe->report.links);
	/* Threads have no real network, and pairs alone would hide the shared links. */
	if (end == SUPERVISE_DONE && probe->report.has_links && !probe->threads &&
	    !probe->params.pairs_only && !probe->params.compute_only)
		network_remember(&probe->report.links, probe->hosts, probe->files->routes,
				 probe->is_brief && !probe->report.searched);
	probe->failures = launched.supervise.report;
	return end;
}

void probe_launch_release(struct probe_launch *probe)
{
	survey_report_release(&probe->report);
	buf_release(&probe->failures);
}
