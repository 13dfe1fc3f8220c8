/* Reads the network of `dstrain plan`. */
#include "cmd/plan_links.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links_file.h"

/* Selects the hosts of --hosts, in their order, from the links file. */
static int select_hosts(struct links *links, size_t **slots, const struct job_flags *flags,
			struct problems *problems, struct error *err)
{
	struct hosts hosts = { 0 };
	struct links all = *links;
	const char **names;
	int status = hosts_load(&hosts, flags->hosts, problems, err);

	if (status == 0) {
		names = xcalloc(hosts.count, sizeof(*names));
		*slots = xrealloc(*slots, hosts.count, sizeof(size_t));
		for (size_t i = 0; i < hosts.count; i++) {
			names[i] = hosts.entries[i].name;
			(*slots)[i] = hosts.entries[i].slots;
		}
		status = links_select(links, &all, names, hosts.count, err);
		if (status < 0)
			error_prefix(err, "%s", flags->links);
		else
			links_release(&all);
		free(names);
	}
	hosts_release(&hosts);
	return status;
}

int plan_links_read(struct links *links, size_t **slots, const struct job_flags *flags,
		    const char *rtt)
{
	struct links_script script = { 0 };
	struct problems problems = { 0 };
	struct error err;
	int status = links_load(links, &script, flags->links, rtt, &problems, &err);

	if (status == 0) {
		*slots = xcalloc(links->hosts, sizeof(size_t));
		for (size_t h = 0; h < links->hosts; h++)
			(*slots)[h] = script.slots ? script.slots[h] : 1;
		if (flags->hosts)
			status = select_hosts(links, slots, flags, &problems, &err);
	}
	if (status == 0 && script.table && links_check_rated(links, &err) < 0)
		status = error_prefix(&err, "%s", flags->links);
	fputs(buf_text(&problems.text), stderr);
	if (status < 0)
		output_failure(EXIT_USAGE, &err);
	links_script_release(&script);
	problems_release(&problems);
	return status < 0 ? EXIT_USAGE : EXIT_DONE;
}
