/* Reads the network of `dstrain plan`. */
#include "cmd/plan/plan_links.h"

#include "cmd/cli/cmd.h"
#include "cmd/cli/job_flags.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links_file.h"

/* Selects the hosts of --hosts, in their order, from the links file. */
static int select_hosts(struct links *links, size_t **slots, const struct job_flags *flags,
			struct error *err)
{
	struct hosts hosts = { 0 };
	struct links all = *links;
	int status = network_flags_hosts(&hosts, flags->hosts, err);

	if (status == 0 && network_flags_select(links, &all, &hosts, err) < 0)
		status = error_prefix(err, "%s", flags->links);
	if (status == 0) {
		links_release(&all);
		*slots = xrealloc(*slots, hosts.count, sizeof(size_t));
		for (size_t i = 0; i < hosts.count; i++)
			(*slots)[i] = hosts.entries[i].slots;
	}
	hosts_release(&hosts);
	return status;
}

int plan_links_read(struct links *links, size_t **slots, const struct job_flags *flags,
		    const char *rtt)
{
	struct links_script script = { 0 };
	struct error err;
	int status = network_flags_classes(links, &script, flags->links, rtt, &err);

	if (status == 0) {
		*slots = xcalloc(links->hosts, sizeof(size_t));
		for (size_t h = 0; h < links->hosts; h++)
			(*slots)[h] = script.slots ? script.slots[h] : 1;
		if (flags->hosts)
			status = select_hosts(links, slots, flags, &err);
	}
	if (status == 0 && script.table && links_check_rated(links, &err) < 0)
		status = error_prefix(&err, "%s", flags->links);
	links_script_release(&script);
	return status < 0 ? output_failure(EXIT_USAGE, &err) : EXIT_DONE;
}
