/* Preflight check of hosts, for `dstrain hosts check` and `dstrain probe --ssh-only`. */
#include "cmd/check/hosts_check.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/output.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/inputs/train_environment.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/config/words.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/doctor.h"
#include "lib/provision/provision.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"
#include "lib/system/terminal.h"
#include "runtime/job/job.h"

enum { MOST_PATHS = 6, MOST_NAMES = 6, SCRIPT_BYTES = 1 << 22 };

static const char *const level_names[] = {
	[FINDING_OK] = "ok", [FINDING_WARNING] = "warning", [FINDING_PROBLEM] = "problem"
};

/* True for the beginning of a path that may name data, and not a part of the system. */
static bool may_be_data(const char *path)
{
	static const char *const others[] = { "/",	"/bin/*", "/dev/*", "/etc/*", "/proc/*",
					      "/sys/*", "/tmp",	  "/usr/*", NULL };

	return path[0] == '/' && !path_matches(path, others, 0);
}

/* Adds absolute paths in a text that exist here, each once. Separators delimit them. */
static void find_paths(struct json *paths, const char *text, const char *separators)
{
	while (*text) {
		size_t length = strcspn(text, separators);
		SCOPED_FREE char *path = xstrndup(text, length);

		if (may_be_data(path) && file_exists(path) && !words_json_contain(paths, path) &&
		    json_size(paths) < MOST_PATHS)
			json_add_text(paths, NULL, path);
		text += length + (text[length] != '\0');
	}
}

/* The request of doctor.h. */
static struct json *script_request(const struct job *job)
{
	const struct script_params *script = &job->script;
	struct json *request = json_object_new(), *paths = json_array_new();
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; i < script->arguments.count; i++)
		find_paths(paths, script->arguments.values[i], "=");
	for (size_t i = 1; i < job->launch.command.count; i++)
		find_paths(paths, job->launch.command.values[i], "=");
	if (script->file && file_read(&text, script->file, SCRIPT_BYTES, IGNORE_ERROR) == 0)
		find_paths(paths, buf_text(&text), "'\"\n");
	if (job_kind(job)->runs_python && script->python.count) {
		json_add_texts(request, "python", script->python.values, script->python.count);
	} else if (job_kind(job)->runs_python) {
		const char *program = job_kind(job)->command_key ? job_program(job) : "";

		json_add_text(json_add_array(request, "python"), NULL,
			      strstr(program, "/python") ? program : "python3");
	}
	json_add(request, "paths", paths);
	return request;
}

static void print_scripts(const struct json *scripts, const struct json *paths)
{
	static const char columns[] = "llllllllll"; /* four, and one for each path */
	struct table table = { .align = columns + MOST_PATHS - json_size(paths) };

	table_head(&table, (const char *const[]){ "host", "python", "torch", "GPUs", NULL });
	for (size_t i = 0; i < json_size(paths); i++)
		table_add(&table, "%s", json_text(json_at(paths, i)));
	for (size_t i = 0; i < json_size(scripts); i++) {
		const struct json *script = json_at(scripts, i);
		unsigned long long gpus = json_get_count(script, "gpus", 0);

		table_add(&table, "%s", json_get_text(script, "host"));
		table_add(&table, "%s", json_get_text_or(script, "python", "none"));
		table_add(&table, "%s", json_get_text_or(script, "torch", "none"));
		if (gpus)
			table_add(&table, "%llu %s", gpus, json_get_text(script, "gpu"));
		else
			table_add(&table, "none");
		for (size_t k = 0; k < json_size(paths); k++)
			table_add(&table, "%s",
				  json_get_bool(json_get(script, "paths"),
						json_text(json_at(paths, k)), false)
					  ? "yes"
					  : "no");
	}
	output_table(&table);
}

static void print_line(enum finding_level level, const char *host, const char *text,
		       const char *fix, const struct flags *flags)
{
	struct style style = terminal_style(STDOUT_FILENO, (enum terminal_color)flags->color);
	const char *const colors[] = { [FINDING_OK] = style.green,
				       [FINDING_WARNING] = style.yellow,
				       [FINDING_PROBLEM] = style.red };
	char label[16];

	if (flags->quiet && level == FINDING_OK)
		return;
	snprintf(label, sizeof(label), "%-7s", level_names[level]);
	terminal_print_styled(colors[level], label);
	printf(" %s: %s", host, text);
	printf(fix ? "; fix: %s\n" : "\n", fix);
}

/* Prints a host's warnings and problems, or else its summary; with --verbose, every finding.
 * Returns true if the host has a problem. */
static bool print_host(const struct findings *findings, const char *host, const struct flags *flags)
{
	const char *summary = json_get_text(findings->summaries, host);
	SCOPED_BUF struct buf peers = { 0 };
	size_t unreachable = 0;
	bool has_problem = false;

	for (size_t i = 0; i < findings->count; i++) {
		const struct finding *finding = &findings->entries[i];

		if (strcmp(finding->host, host) != 0)
			continue;
		has_problem |= finding->level == FINDING_PROBLEM;
		if (finding->unreachable && !flags->verbose) {
			if (unreachable++ < MOST_NAMES)
				buf_addf(&peers, "%s '%s'", peers.length ? "," : "cannot reach",
					 finding->unreachable);
		} else if (flags->verbose || finding->level != FINDING_OK || finding->is_note) {
			print_line(finding->level, host, finding->text, finding->fix, flags);
		}
	}
	if (unreachable > MOST_NAMES)
		buf_addf(&peers, " and %zu more", unreachable - MOST_NAMES);
	if (unreachable)
		print_line(FINDING_PROBLEM, host, buf_text(&peers), NULL, flags);
	if (summary && !has_problem && !flags->verbose && !json_size(findings->scripts))
		print_line(FINDING_OK, host, summary, NULL, flags);
	return has_problem;
}

static void print_findings(const struct findings *findings, const struct hosts *hosts,
			   const struct routes *routes, const struct flags *flags)
{
	size_t failed = 0, relayed = json_size(routes->network.relayed);

	for (size_t i = 0; i < hosts->count; i++)
		failed += print_host(findings, hosts->entries[i].name, flags);
	if (relayed)
		printf("%zu pair%s of hosts would use the slower SSH relay through this machine; "
		       "fix: " SOCK_CLOSED_ADVICE "\n",
		       relayed, relayed == 1 ? "" : "s");
	if (flags->quiet)
		return;
	if (hosts->count == 1)
		printf("the host %s\n", failed ? "has a problem" : "is ready");
	else if (failed)
		printf("%zu of %zu hosts %s a problem\n", failed, hosts->count,
		       failed == 1 ? "has" : "have");
	else
		printf("all %zu hosts are ready, and connect to each other directly\n",
		       hosts->count);
}

static void hosts_check_print_json(const struct findings *findings)
{
	SCOPED_JSON struct json *list = json_array_new();

	for (size_t i = 0; i < findings->count; i++) {
		struct json *entry = json_add_object(list, NULL);

		json_add_text(entry, "level", level_names[findings->entries[i].level]);
		json_add_text(entry, "host", findings->entries[i].host);
		json_add_text(entry, "finding", findings->entries[i].text);
		json_add_text(entry, "fix", findings->entries[i].fix);
	}
	output_json(list);
}

/* True if the job has a script or an environment to examine. */
static bool hosts_check_applies(const struct job *job)
{
	return job_kind(job)->runs_python || job_has_environment(job);
}

int hosts_check(const struct hosts *hosts, const struct job_load *load, size_t fanout,
		const struct flags *flags)
{
	SCOPED_JSON struct json *script =
		load && hosts_check_applies(&load->job) ? script_request(&load->job) : NULL;
	SCOPED(provision_files_release) struct provision_files files = { 0 };
	SCOPED(findings_release) struct findings findings = { 0 };
	struct error err;
	int status;

	if (provision_collect(&files, hosts_remote(hosts), &err) < 0 ||
	    (script && train_environment_preview(&files.environment, load, hosts, &err) < 0))
		return output_failure(EXIT_FAILED, &err);
	files.ports = load ? load->job.params.port : NULL;
	files.routes = routes_new(!load || job_load_is_encrypted(load));
	status = doctor(hosts, &files, fanout, script, &findings) ? EXIT_FAILED : EXIT_DONE;
	if (stop_signal())
		return 128 + stop_signal(); /* an interrupted check proves nothing */
	if (json_size(findings.scripts) && !flags->quiet && !flags->json)
		print_scripts(findings.scripts, json_get(script, "paths"));
	if (flags->json)
		hosts_check_print_json(&findings);
	else
		print_findings(&findings, hosts, files.routes, flags);
	return status;
}
