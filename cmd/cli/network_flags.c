/* Reads the hosts and links that flags name. */
#include "cmd/cli/network_flags.h"

#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

#include "cmd/cli/output.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "lib/hosts/hosts_load.h"
#include "lib/links/links.h"
#include "lib/links/links_file.h"
#include "lib/links/sharing.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/system/log.h"

static void print_problems(struct problems *problems)
{
	output_lines(stderr, "%s", buf_text(&problems->text));
	problems_release(problems);
}

int network_flags_hosts(struct hosts *out, const char *spec, struct error *err)
{
	struct problems problems = { 0 };
	int status = hosts_load(out, spec, &problems, err);

	print_problems(&problems);
	return status;
}

static void assume_sharing(struct links *links, const char *path)
{
	static atomic_flag logged = ATOMIC_FLAG_INIT; /* a command loads its file several times */
	bool is_shared = sharing_assume(links);

	if (!atomic_flag_test_and_set(&logged))
		log_info("%s lists only pairs; assuming that they share %s", path,
			 is_shared ? "the links of their hosts and racks"
				   : "no link, because some have no rate");
}

int network_flags_links(struct links *out, const char *path, const char *rtt, struct error *err)
{
	SCOPED(links_script_release) struct links_script script = { 0 };
	struct problems problems = { 0 };
	int status = links_load(out, &script, path, rtt, &problems, err);

	print_problems(&problems);
	if (status == 0 && script.table && out->hosts > 2)
		assume_sharing(out, path);
	return status;
}

int network_flags_classes(struct links *out, struct links_script *script, const char *path,
			  const char *rtt, struct error *err)
{
	struct problems problems = { 0 };
	int status = links_load_classes(out, script, path, rtt, &problems, err);

	print_problems(&problems);
	if (status == 0 && script->table && out->hosts > 2)
		assume_sharing(out, path);
	return status;
}

void network_flags_keep_numbers(struct hosts *hosts, const char *run_dir, const char *links_path)
{
	SCOPED(opt_texts_release) struct opt_texts known = { 0 };
	SCOPED(problems_release) struct problems ignored = { 0 };
	SCOPED(hosts_release) struct hosts stored = { 0 };
	SCOPED(links_release) struct links links = { 0 };
	bool numbered = false;
	struct stat file;

	for (size_t i = 0; i < hosts->count; i++)
		numbered |= hosts->entries[i].number[0] != '\0';
	if (!numbered)
		return;
	if (run_dir && run_file_hosts(&stored, run_dir, RUNDIR_POOL, IGNORE_ERROR) < 0)
		run_file_hosts(&stored, run_dir, RUNDIR_HOSTS, IGNORE_ERROR);
	for (size_t i = 0; i < stored.count; i++)
		opt_texts_add(&known, stored.entries[i].name);
	hosts_keep_numbers(hosts, &known);
	/* A pipe can be read only once. */
	if (!stored.count && links_path && stat(links_path, &file) == 0 && S_ISREG(file.st_mode) &&
	    links_load(&links, NULL, links_path, NULL, &ignored, IGNORE_ERROR) == 0)
		hosts_keep_numbers(hosts, &(struct opt_texts){ links.names, links.hosts });
}

int network_flags_select(struct links *out, const struct links *all, const struct hosts *hosts,
			 struct error *err)
{
	SCOPED_FREE const char **names = xcalloc(hosts->count, sizeof(*names));

	for (size_t i = 0; i < hosts->count; i++)
		names[i] = hosts->entries[i].name;
	return links_select(out, all, names, hosts->count, err);
}
