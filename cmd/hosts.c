/* dstrain hosts: checks that hosts can train together, or prints their settings. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "cmd/check/hosts_check.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/plan/probe_launch.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/allocation.h"
#include "lib/hosts/hosts.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

struct hosts_flags {
	struct flags common;
	struct job_flags job;
	size_t fanout;
};

static void add_ssh(struct json *json, const struct host *host)
{
	json_add_text(json, "address", host->address);
	json_add_count(json, "port", host->port);
	json_add_text(json, "user", host->user);
	json_add_texts(json, "identity", host->identities, host->identity_count);
	json_add_bool(json, "identities_only", host->identities_only);
	json_add_texts(json, "known_hosts", host->known_hosts, host->known_hosts_count);
	json_add_text(json, "host_key", host->host_key);
	json_add_text(json, "host_key_alias", host->host_key_alias);
	json_add_text(json, "host_key_check", host_check_words[host->host_key_check]);
	json_add_text(json, "proxy_jump", host->proxy_jump);
	json_add_real(json, "connect_timeout", host->connect_timeout_s);
	json_add_bool(json, "agent_only", host->agent_only);
	json_add_text(json, "identity_agent", host->identity_agent);
	json_add_texts(json, "certificate", host->certificates, host->certificate_count);
	json_add_text(json, "public_key_algorithms", host->public_key_algorithms);
	json_add_texts(json, "global_known_hosts", host->global_known_hosts,
		       host->global_known_hosts_count);
	json_add_bool(json, "hash_known_hosts", host->hash_known_hosts);
	json_add_text(json, "host_key_algorithms", host->host_key_algorithms);
	json_add_text(json, "proxy_command", host->proxy_command);
	json_add_text(json, "address_family", host_family_word(host));
	json_add_text(json, "bind_address", host->bind_address);
	json_add_text(json, "control_path", host->control_path);
	json_add_text(json_add_object(json, "ssh"), "client", host_client_words[host->client]);
}

static void add_owner(struct json *json, const struct owner *owner)
{
	struct json *terms = json_add_object(json, "owner");
	SCOPED_FREE char *hours = xasprintf("%02d:%02d-%02d:%02d", owner->from / 60,
					    owner->from % 60, owner->until / 60, owner->until % 60);

	json_add_text(terms, "hours", owner->from == owner->until ? NULL : hours);
	json_add_real(terms, "cpu", owner->cpu > 0 ? owner->cpu : NAN);
	json_add_real(terms, "gpu", owner->gpu_bytes ? (double)owner->gpu_bytes : NAN);
	json_add_real(terms, "idle", owner->idle_s);
}

static struct json *hosts_host_json(const struct host *host)
{
	struct json *json = json_object_new();

	json_add_text(json, "name", host->name);
	json_add_bool(json, "local", host->local);
	if (!host->local)
		add_ssh(json, host);
	json_add_count(json, "slots", host->slots);
	json_add_text(json, "network", host->network);
	json_add_text(json, "data_addr", host->data_addr);
	if (host->ports && !host->public_ports)
		json_add_text(json, "ports", host->ports);
	if (host->public_ports)
		json_add(json, "public_ports", json_clone(host->public_ports));
	json_add_text(json, "group", host->group);
	json_add_texts(json, "env", host->env, host->env_count);
	json_add_text(json, "python", host->python);
	if (host->gpus) {
		SCOPED_FREE char *list = xasprintf("[%s]", host->gpus);

		json_add(json, "gpus", json_parse(list, strlen(list), IGNORE_ERROR));
	}
	if (host->owner.given)
		add_owner(json, &host->owner);
	return json;
}

static int hosts_show(const struct hosts *hosts, const struct hosts_flags *flags)
{
	if (flags->common.json) {
		SCOPED_JSON struct json *list = json_array_new();

		for (size_t i = 0; i < hosts->count; i++)
			json_add(list, NULL, hosts_host_json(&hosts->entries[i]));
		output_json(list);
	} else {
		SCOPED_BUF struct buf text = { 0 };

		hosts_print_resolved(hosts, &text);
		fputs(buf_text(&text), stdout);
	}
	return EXIT_DONE;
}

static const char *const words[] = { "check", "show", NULL };

static int hosts(const struct flags *common)
{
	const struct hosts_flags *flags = FLAGS_AS(common, struct hosts_flags);
	const char *word = flags->common.operands[0], *spec = flags->job.hosts;
	SCOPED(job_load_release) struct job_load load = { .allocated = true };
	SCOPED(hosts_release) struct hosts loaded = { 0 };
	struct error err;
	SCOPED_FREE char *allocated =
		spec || flags->job.recipe ? NULL : allocation_hosts(NULL, false);
	bool has_job = flags->job.recipe || flags->job.set.count;
	bool valid = !flags->job.recipe || job_load(&load, flags->job.recipe, &flags->job) == 0;

	stop_install(false);
	if (has_job && !flags->job.recipe)
		valid = job_load_text(&load, probe_recipe, "hosts", &flags->job) == 0;
	if (flags->job.recipe && valid)
		spec = load.job.params.hosts;
	else if (allocated)
		spec = allocated;
	job_load_report(&load);
	if (strcmp(word, "check") != 0 && strcmp(word, "show") != 0)
		return output_misuse("unknown hosts subcommand '%s'; use check or show", word);
	if (!spec)
		return output_misuse("no hosts given; use --hosts FILE or --hosts a:4,b:4");
	if (!valid)
		return EXIT_USAGE;
	if (network_flags_hosts(&loaded, spec, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (strcmp(word, "show") == 0)
		return hosts_show(&loaded, flags);
	return hosts_check(&loaded, has_job ? &load : NULL, flags->fanout, common);
}

#define TO(field) offsetof(struct hosts_flags, field)

static const struct flag hosts_flag_table[] = {
	{ FLAG_HOSTS(TO(job.hosts)) },
	{ { "recipe", OPT_TEXT, TO(job.recipe), "", "also check this recipe's ports and script" },
	  "FILE" },
	{ FLAG_SET(TO(job.set)) },
	{ FLAG_FANOUT(TO(fanout)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item hosts_examples[] = {
	{ "hosts check -H node1,node2", "Check two hosts before the first run" },
	{ "hosts show -H hosts.yaml", "Show the effective SSH settings" },
	{ 0 },
};

static const struct help_item hosts_subcommands[] = {
	{ "check", "connect to every host, print its hardware and any problems with their fixes, "
		   "and test that all hosts can reach each other" },
	{ "show",
	  "print each host's settings, including those from ~/.ssh/config, without connecting" },
	{ 0 },
};

const struct command hosts_command = {
	.name = "hosts",
	.operands = "check|show",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_WORD,
	.words = words,
	.flags = hosts_flag_table,
	.flags_size = sizeof(struct hosts_flags),
	.summary = "Check that hosts are ready for training, or show settings",
	.details = "With --recipe and a recipe that runs a script, check also compares Python, "
		   "PyTorch, GPUs and data files across the hosts.",
	.subcommands = hosts_subcommands,
	.examples = hosts_examples,
	.manual = "dstrain-network",
	.run = hosts,
};
