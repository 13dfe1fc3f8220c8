/* Display names of communication plans, and a legend for the table of `dstrain plan`. */
#include "cmd/cli/plan_label.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/plan/plan.h"

enum { TERM_WIDTH = 17 };

static const struct {
	const char *stored, *shown;
} spellings[] = {
	{ " near, 1 of all)", " local, 1 global)" },
	{ " near, 1 far)", " local, 1 across)" },
	{ "rack-major", "rack order" },
	{ "own order", "searched order" },
	{ "compressed across", "compressed across groups" },
	{ "measured quality", "extra steps re-estimated" },
};

struct legend_row {
	const char *needle; /* the row is shown if a label contains this; "": always */
	const char *term, *text;
};

static const struct legend_row columns[] = {
	{ "", "step ms", "predicted time per training step" },
	{ "", "comm ms", "communication time per step, including any that overlaps compute" },
	{ "compressed", "codec ms", "time to compress and decompress per step" },
	{ "", "sent/step", "data sent per step by the busiest rank" },
	{ "", "sync steps",
	  "steps needed to average exactly over all ranks; 1 is fully synchronous" },
	{ "", "drift",
	  "RMS distance of the ranks' weights from their mean, in units of one update; more drift "
	  "can cost accuracy" },
	{ "", "step factor",
	  "expected steps to reach a given loss, relative to bsp; plans are ranked by step time "
	  "multiplied by this factor" },
	{ "", "bottleneck",
	  "the link or delay that limits the slowest phase; NAME.up and NAME.down are the uplink "
	  "and downlink of a host or rack" },
	{ 0 },
};

static const struct legend_row terms[] = {
	{ "ring,", "ring, tree, ...", "allreduce algorithms: all ranks average in every step" },
	{ "direct,", "direct", "allreduce in which each rank sums one slice for all others" },
	{ "hierarchical", "hierarchical", "allreduce within each rack or group, then across them" },
	{ "spanning_tree", "spanning_tree",
	  "allreduce along a tree in which slow racks and hosts are leaves" },
	{ "x", "ds_sync AxB", "ranks form an A by B grid, and average along one axis per step" },
	{ " islands", "islands", "groups that stay together and sum their gradients exactly" },
	{ " local,", "(N local, 1 ...)",
	  "N steps in groups with fast links, then 1 step with all ranks (global) or in groups "
	  "that cross slow links (across)" },
	{ "local_sgd", "local_sgd",
	  "ranks train independently between averages; shown for comparison and never chosen" },
	{ "given order", "given order", "ranks in the order in which the hosts are listed" },
	{ "rack order", "rack order", "ranks of the same rack are adjacent" },
	{ "interleaved", "interleaved", "one rank from each rack in turn" },
	{ "searched order", "searched order", "the fastest rank order that a search found" },
	{ 0 },
};

char *plan_label(const char *name)
{
	char *label = xstrdup(name);

	for (size_t i = 0; i < ARRAY_SIZE(spellings); i++) {
		char *before = label, *at = strstr(before, spellings[i].stored);

		if (!at)
			continue;
		label = xasprintf("%.*s%s%s", (int)(at - before), before, spellings[i].shown,
				  at + strlen(spellings[i].stored));
		free(before);
	}
	return label;
}

static bool plan_label_occurs(const struct plan_list *list, const char *needle)
{
	bool found = false;

	for (size_t i = 0; i < list->count && !found; i++) {
		SCOPED_FREE char *label = plan_label(list->plans[i].name);

		found = strstr(label, needle);
	}
	return found;
}

static void plan_label_section(const char *title, const struct legend_row *rows,
			       const struct plan_list *list)
{
	printf("\n%s:\n", title);
	for (; rows->term; rows++)
		if (plan_label_occurs(list, rows->needle))
			output_definition(2, TERM_WIDTH, rows->term, rows->text);
}

void plan_label_legend(const struct plan_list *list)
{
	plan_label_section("Columns", columns, list);
	plan_label_section("Plans", terms, list);
}

void plan_label_brief_legend(const struct plan *chosen, const char *other)
{
	SCOPED_FREE char *label = plan_label(chosen->name);

	printf("\n");
	output_definition(2, TERM_WIDTH, "step factor",
			  "expected steps to reach a given loss, relative to bsp");
	for (const struct legend_row *row = terms; row->term; row++)
		if (strstr(label, row->needle) || strstr(other, row->needle))
			output_definition(2, TERM_WIDTH, row->term, row->text);
	printf("\nAdd --all for every plan and column.\n");
}
