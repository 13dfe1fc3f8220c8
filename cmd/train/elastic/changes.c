/* Membership history of an elastic run. */
#include "cmd/train/elastic/changes.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/hosts/hosts.h"
#include "lib/rundir/metrics_scan.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"

enum { HOSTS_SHOWN = 8 };

struct json *change_json(const struct change *change)
{
	struct json *json = json_object_new(), *hosts = json_array_new();

	json_add_text(json, "kind", "members");
	json_add_count(json, "step", change->step);
	json_add_count(json, "ranks", hosts_slots(change->hosts));
	for (size_t i = 0; i < change->hosts->count; i++) {
		struct json *host = json_add_object(hosts, NULL);

		json_add_text(host, "host", change->hosts->entries[i].name);
		json_add_count(host, "ranks", change->hosts->entries[i].slots);
	}
	json_add(json, "hosts", hosts);
	json_add_real(json, "time", clock_wall());
	if (!change->why)
		return json;
	json_add_text(json, "why", change->why);
	json_add_real(json, "pause_s", change->pause_s);
	if (!change->of_command)
		json_add_count(json, "repeated_steps", change->repeated);
	return json;
}

void changes_read(struct json *changes, const char *run_dir)
{
	struct metrics_scan scan = metrics_scan_open(run_dir);
	struct json *row;

	while (metrics_scan_next(&scan, "members"))
		if ((row = metrics_scan_row(&scan)))
			json_add(changes, NULL, row);
	metrics_scan_close(&scan);
}

void changes_log(size_t ranks, uint64_t step)
{
	log_info("continuing with %zu rank%s from step %llu", ranks, ranks == 1 ? "" : "s",
		 (unsigned long long)step);
}

unsigned long long changes_dropped(const struct json *facts)
{
	const struct json *members = json_get(facts, "members");
	unsigned long long world =
		json_get_count(facts, "world", json_size(json_get(facts, "ranks")));
	unsigned long long left =
		json_get_count(json_at(members, json_size(members) - 1), "ranks", world);

	return json_get(facts, "command") && left < world ? world - left : 0;
}

static void show_hosts(struct buf *out, const struct json *hosts)
{
	size_t count = json_size(hosts);

	for (size_t i = 0; i < count && i < HOSTS_SHOWN; i++)
		buf_addf(out, "%s%s:%llu", i ? "," : "", json_get_text(json_at(hosts, i), "host"),
			 json_get_count(json_at(hosts, i), "ranks", 0));
	if (count > HOSTS_SHOWN)
		buf_addf(out, " and %zu more", count - HOSTS_SHOWN);
}

void changes_print(const struct json *facts)
{
	const struct json *members = json_get(facts, "members");
	struct table table = { .align = "rrlrrl" };

	if (json_size(members) < 2)
		return;
	table_head(&table, (const char *const[]){ "after step", "ranks", "hosts", "pause",
						  "repeated", "reason", NULL });
	for (size_t i = 0; i < json_size(members); i++) {
		const struct json *change = json_at(members, i);
		const char *why = json_get_text_or(change, "why", i ? "resume" : "start");
		SCOPED_BUF struct buf hosts = { 0 };

		show_hosts(&hosts, json_get(change, "hosts"));
		table_add(&table, "%llu", json_get_count(change, "step", 0));
		table_add(&table, "%llu", json_get_count(change, "ranks", 0));
		table_add(&table, "%s", buf_text(&hosts));
		output_add_real(&table, json_get_real(change, "pause_s", NAN), 1, " s");
		if (json_get(facts, "command") || (i && !json_get(change, "repeated_steps")))
			table_add(&table, "-");
		else
			table_add(&table, "%llu", json_get_count(change, "repeated_steps", 0));
		/* Omits the details that may follow. */
		table_add(&table, "%.*s", (int)strcspn(why, ",;"), why);
	}
	printf("\n");
	output_table(&table);
}
