/* Preflight check of hosts: hardware, free space, clocks, and connections between all pairs. */
#include "lib/provision/doctor.h"

#include <math.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/agents.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"

#define REPLY_S	      10.0   /* time limit for an agent's first reply */
#define PYTHON_S      180.0  /* the same for Python, which may load PyTorch from a slow disk */
#define GPUS_S	      3600.0 /* the same for all GPUs; each test has a shorter limit on its host */
#define OLDEST_PYTHON "3.9"  /* that the module dstrain works with, like the next */
#define OLDEST_TORCH  "1.13"
#define CLOCK_S	      5.0 /* warns about a larger offset between clocks */
#define DISK_BYTES    1e9
#define SHARED_BYTES  128e6 /* room for the messages of a few ranks */

/* A host under examination. */
struct checked {
	const struct host *host;
	struct agent *agent;	     /* NULL: it has not started */
	struct json *facts;	     /* its first reply; NULL: the check could not run */
	const struct json *listener; /* from the routes; may be NULL */
};

struct checks {
	const struct host_sessions *sessions;
	const struct routes *routes;
	struct checked *hosts; /* [count] */
	size_t count;
	struct findings *out;
};

/* The result is valid until the next call. */
__attribute__((format(printf, 5, 6))) static struct finding *
doctor_add(struct checks *checks, const struct host *host, enum finding_level level,
	   const char *fix, const char *format, ...)
{
	struct findings *out = checks->out;
	size_t name = strlen(host->name);
	char text[1024];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (strncmp(text, host->name, name) == 0 &&
	    text[name] == ':') /* findings name the host already */
		memmove(text, text + name + 2, strlen(text + name + 1));
	out->entries = xrealloc(out->entries, out->count + 1, sizeof(*out->entries));
	out->entries[out->count++] = (struct finding){ .level = level,
						       .host = host->name,
						       .text = xstrdup(text),
						       .fix = fix ? xstrdup(fix) : NULL };
	return &out->entries[out->count - 1];
}

/* NULL if the agent has exited or is late. Caller frees. */
static struct json *receive(const struct checked *checked, double timeout_s)
{
	return agent_receive(checked->agent, clock_now() + timeout_s, IGNORE_ERROR);
}

static void report_start_failure(struct checks *checks, const struct checked *checked)
{
	const char *reason = agent_stderr(checked->agent);

	doctor_add(checks, checked->host, FINDING_PROBLEM,
		   strstr(reason, "ermission denied") ? CACHE_NOEXEC_ADVICE : NULL,
		   "cannot run dstrain on this host: %s", reason[0] ? reason : "no error message");
}

/* Ranks of one host pass messages through /dev/shm, as NCCL does. Containers have 64 MiB by
 * default. */
static void judge_shared_memory(struct checks *checks, const struct checked *checked)
{
	double bytes = (double)json_get_count(checked->facts, "shared_bytes", 0);

	if (checked->host->slots > 1 && bytes > 0 && bytes < SHARED_BYTES)
		doctor_add(checks, checked->host, FINDING_WARNING,
			   "start the container with --shm-size=1g", "/dev/shm has only %s",
			   units_show_bytes(bytes).text);
}

static void judge_facts(struct checks *checks, const struct checked *checked, double received)
{
	const struct json *facts = checked->facts;
	double offset = json_get_real(facts, "wall_s", 0) - received;
	double disk = (double)json_get_count(facts, "disk_bytes", 0);
	uint64_t cores = json_get_count(facts, "cores", 0);
	const char *glibc = json_get_text(facts, "glibc");

	doctor_add(checks, checked->host, FINDING_OK, NULL,
		   "%s, %s%s, %llu cores, %s memory (%s free)", json_get_text(facts, "machine"),
		   glibc ? "glibc " : "static dstrain", glibc ? glibc : "",
		   (unsigned long long)cores,
		   units_show_bytes((double)json_get_count(facts, "memory_bytes", 0)).text,
		   units_show_bytes((double)json_get_count(facts, "available_bytes", 0)).text);
	if (disk < DISK_BYTES)
		doctor_add(checks, checked->host, FINDING_WARNING,
			   "free up space in ~/.cache/dstrain on this host",
			   "only %s of disk space left for the cache", units_show_bytes(disk).text);
	else
		doctor_add(checks, checked->host, FINDING_OK, NULL,
			   "%s of disk space free for the cache", units_show_bytes(disk).text);
	if (checked->host->slots > cores)
		doctor_add(checks, checked->host, FINDING_WARNING,
			   "lower `slots` in the hosts file", "%zu slots but only %llu cores",
			   checked->host->slots, (unsigned long long)cores);
	judge_shared_memory(checks, checked);
	if (fabs(offset) > CLOCK_S)
		doctor_add(checks, checked->host, FINDING_WARNING, "timedatectl set-ntp true",
			   "clock is %.1f s %s", fabs(offset), offset > 0 ? "ahead" : "behind");
	else
		doctor_add(checks, checked->host, FINDING_OK, NULL, "clock offset %.3f s", offset);
}

static void examine(struct checks *checks, struct checked *checked)
{
	SCOPED_JSON struct json *request = json_object_new();
	const char *problem = json_get_text(checked->listener, "problem");

	agent_send(checked->agent, request);
	checked->facts = receive(checked, REPLY_S);
	if (!checked->facts) {
		report_start_failure(checks, checked);
		return;
	}
	judge_facts(checks, checked, clock_wall());
	if (!checked->listener)
		doctor_add(checks, checked->host, FINDING_PROBLEM, NULL,
			   "no response to the test of its connections");
	else if (problem)
		doctor_add(checks, checked->host, FINDING_PROBLEM,
			   json_get_bool(checked->listener, "has_remedy", false)
				   ? NULL
				   : "set `network:`, `data_addr:` or `ports:` for this host in "
				     "the hosts file",
			   "%s", problem);
}

/* A run needs only one of the two directions, and uses the relay without any. */
static void judge_path(struct checks *checks, const struct host *from, const char *to)
{
	const struct json *path = routes_path(checks->routes, from->name, to);
	const struct json *back = routes_path(checks->routes, to, from->name);
	const char *address = json_get_text(path, "address");
	const char *problem = json_get_text(path, "problem");

	if (!path)
		doctor_add(checks, from, FINDING_PROBLEM, NULL,
			   "no response to the test of its connection to '%s'", to);
	else if (!problem)
		doctor_add(checks, from, FINDING_OK, NULL, "reaches '%s' at %s in %.1f ms", to,
			   address, 1e3 * json_get_real(path, "seconds", 0));
	else if (json_get(path, "mtu"))
		doctor_add(checks, from, FINDING_PROBLEM, SOCK_MTU_ADVICE,
			   "connection to '%s' at %s: %s", to, address, problem);
	else if (back && !json_get(back, "problem"))
		doctor_add(checks, from, FINDING_OK, NULL,
			   "accepts connections from '%s', which blocks incoming connections at %s",
			   to, address);
	else
		doctor_add(checks, from, FINDING_PROBLEM, SOCK_CLOSED_ADVICE,
			   "cannot reach '%s' at %s: %s; runs will use the slower SSH relay "
			   "through this machine",
			   to, address, problem)
			->unreachable = to;
}

static void examine_paths(struct checks *checks)
{
	const struct checked *end = checks->hosts + checks->count;

	for (const struct checked *from = checks->hosts; from < end; from++)
		for (const struct checked *to = checks->hosts; to < end; to++)
			if (from != to && json_get(from->listener, "token") &&
			    json_get(to->listener, "token"))
				judge_path(checks, from->host, to->host->name);
}

static void summarise(struct checks *checks, const struct checked *checked)
{
	const struct json *facts = checked->facts;
	const char *interface = json_get_text(checked->listener, "interface");
	unsigned long long gpus = json_get_count(facts, "gpus", 0);
	SCOPED_BUF struct buf line = { 0 };

	buf_addf(&line, "%s, %llu cores, %s memory", json_get_text(facts, "machine"),
		 json_get_count(facts, "cores", 0),
		 units_show_bytes(json_get_real(facts, "memory_bytes", 0)).text);
	if (gpus)
		buf_addf(&line, ", %llu GPU%s", gpus, gpus == 1 ? "" : "s");
	if (interface && checks->count > 1)
		buf_addf(&line, ", %s on %s", json_get_text(checked->listener, "address"),
			 interface);
	json_add_text(checks->out->summaries, checked->host->name, buf_text(&line));
}

/* Hosts behind different NAT routers may have the same private address, so the public one counts
 * where there is one. */
static const char *outer_address(const struct checked *checked)
{
	const char *public = json_get_text_or(checked->listener, "public_address", "");

	return public[0] ? public : json_get_text(checked->listener, "address");
}

static bool is_other_machine(const struct checked *a, const struct checked *b)
{
	const char *one = json_get_text(a->facts, "node"), *two = json_get_text(b->facts, "node");

	return one && two && strcmp(one, two) != 0;
}

static void judge_address(struct checks *checks, size_t i)
{
	const struct checked *checked = &checks->hosts[i];
	/* Containers on one machine share its address, and differ in their ports. */
	const char *address = checked->host->public_ports ? NULL : outer_address(checked);

	for (size_t k = 0; address && k < i; k++) {
		const char *other = outer_address(&checks->hosts[k]);

		if (!other || strcmp(address, other) != 0)
			continue;
		doctor_add(
			checks, checked->host, FINDING_WARNING,
			is_other_machine(checked, &checks->hosts[k])
				? "set `network:` or `data_addr:` for this host in the hosts file"
				: "if both names refer to one machine, list it once with all its "
				  "slots",
			"this host and '%s' have the same address, %s", checks->hosts[k].host->name,
			address);
		return;
	}
}

/* Lets all hosts test their GPUs at the same time; see cmd/internal/reach.c. */
static void examine_gpus(struct checks *checks)
{
	struct checked *end = checks->hosts + checks->count;

	for (struct checked *checked = checks->hosts; checked < end; checked++) {
		SCOPED_JSON struct json *line = json_object_new();

		json_add_count(line, "slots", checked->host->slots);
		if (checked->facts)
			agent_send(checked->agent, line);
	}
	for (struct checked *checked = checks->hosts; checked < end && !stop_signal(); checked++) {
		SCOPED_JSON struct json *reply = checked->facts ? receive(checked, GPUS_S) : NULL;
		const struct json *list = json_get(reply, "findings"), *finding;

		if (reply)
			json_copy_member(checked->facts, reply, "gpus");
		else if (checked->facts)
			doctor_add(checks, checked->host, FINDING_PROBLEM, NULL,
				   "no response to the test of its GPUs");
		for (size_t i = 0; (finding = json_at(list, i)); i++)
			doctor_add(checks, checked->host,
				   (enum finding_level)numbers_min(
					   json_get_count(finding, "level", 0), FINDING_PROBLEM),
				   json_get_text(finding, "fix"), "%s",
				   json_get_text(finding, "text"));
	}
}

/* Asks one host at a time, so that its clock is read just before its answer arrives. */
static void examine_all(struct checks *checks)
{
	for (size_t i = 0; i < checks->count && !stop_signal(); i++) {
		if (!checks->hosts[i].agent)
			continue;
		examine(checks, &checks->hosts[i]);
		judge_address(checks, i);
	}
	examine_gpus(checks);
	examine_paths(checks);
	checks->out->summaries = json_object_new();
	for (size_t i = 0; i < checks->count; i++)
		if (checks->hosts[i].facts)
			summarise(checks, &checks->hosts[i]);
}

/* Compares the first two numbers of versions such as "2.15.0+cu130". */
static int compare_versions(const char *a, const char *b)
{
	unsigned one[2] = { 0 }, two[2] = { 0 };

	sscanf(a, "%9u.%9u", &one[0], &one[1]);
	sscanf(b, "%9u.%9u", &two[0], &two[1]);
	if (one[0] != two[0])
		return one[0] < two[0] ? -1 : 1;
	return one[1] < two[1] ? -1 : one[1] > two[1];
}

static void judge_torch(struct checks *checks, const struct checked *checked,
			const struct json *reply, const struct json *first)
{
	const char *torch = json_get_text(reply, "torch"), *other = json_get_text(first, "torch");
	unsigned long long gpus = json_get_count(checked->facts, "gpus", 0),
			   found = json_get_count(reply, "gpus", 0);

	doctor_add(checks, checked->host, FINDING_OK, NULL, "Python %s, PyTorch %s, %llu GPU%s",
		   json_get_text(reply, "python"), torch, found, found == 1 ? "" : "s");
	if (compare_versions(torch, OLDEST_TORCH) < 0)
		doctor_add(checks, checked->host, FINDING_PROBLEM, "upgrade PyTorch on this host",
			   "found PyTorch %s, but scripts need " OLDEST_TORCH " or later", torch);
	else if (compare_versions(torch, other) != 0)
		doctor_add(checks, checked->host, FINDING_WARNING,
			   "install the same version on all hosts",
			   "this host has PyTorch %s, but version %s is installed on '%s'", torch,
			   other, json_get_text(first, "host"));
	if (gpus > 0 && found == 0)
		doctor_add(checks, checked->host, FINDING_WARNING,
			   "install a PyTorch build with GPU support on this host",
			   "PyTorch %s cannot use the host's %llu GPU%s", torch, gpus,
			   gpus == 1 ? "" : "s");
}

/* `first`: the answer of the first host that has PyTorch; NULL: none has. */
static void judge_script(struct checks *checks, const struct checked *checked,
			 const struct json *reply, const struct json *first)
{
	const char *python = json_get_text(reply, "python"), *why = json_get_text(reply, "problem");
	const struct json *paths = json_get(reply, "paths");

	if (!python)
		doctor_add(checks, checked->host, FINDING_PROBLEM,
			   "set `python:` for this host in the hosts file", "%s",
			   why ? why : "no response from Python");
	else if (compare_versions(python, OLDEST_PYTHON) < 0)
		doctor_add(checks, checked->host, FINDING_PROBLEM,
			   "set `python:` for this host in the hosts file",
			   "found Python %s, but scripts need " OLDEST_PYTHON " or later", python);
	else if (!json_get_text(reply, "torch"))
		doctor_add(checks, checked->host, FINDING_PROBLEM,
			   "install PyTorch for this interpreter, or set `python:` for this host "
			   "in the hosts file",
			   "'%s' cannot import PyTorch: %s", json_get_text(reply, "path"), why);
	else
		judge_torch(checks, checked, reply, first);
	for (size_t i = 0; i < json_size(paths); i++)
		if (!json_get_bool(paths, json_key_at(paths, i), false))
			doctor_add(checks, checked->host, FINDING_WARNING,
				   "copy it to this host if the script reads it",
				   "'%s' exists locally but is missing on this host",
				   json_key_at(paths, i));
}

/* Reports the host's environment. False if it has not been built, so its Python cannot be tested.
 */
static bool examine_environment(struct checks *checks, size_t i)
{
	const struct json *environment = checks->sessions->entries[i].environment;

	if (!environment)
		return true;
	doctor_add(checks, checks->hosts[i].host, FINDING_OK, NULL, "%s",
		   json_get_text(environment, "summary"))
		->is_note = true;
	return json_get(environment, "variables");
}

/* Lets all hosts load PyTorch at the same time. */
static void examine_scripts(struct checks *checks, const struct json *script)
{
	const struct json *first = NULL;
	SCOPED_FREE struct json **answers = xcalloc(checks->count, sizeof(*answers));
	SCOPED_FREE bool *asked = xcalloc(checks->count, sizeof(*asked));

	for (size_t i = 0; i < checks->count; i++) {
		asked[i] = checks->hosts[i].facts && examine_environment(checks, i) &&
			   json_get(script, "python");
		if (asked[i])
			agent_send(checks->hosts[i].agent, script);
	}
	for (size_t i = 0; i < checks->count && !stop_signal(); i++)
		if (asked[i])
			answers[i] = receive(&checks->hosts[i], PYTHON_S);
	for (size_t i = 0; i < checks->count; i++) {
		if (answers[i])
			json_add_text(answers[i], "host", checks->hosts[i].host->name);
		if (!first && json_get_text(answers[i], "torch"))
			first = answers[i];
	}
	checks->out->scripts = json_array_new();
	for (size_t i = 0; i < checks->count && !stop_signal(); i++)
		if (asked[i])
			judge_script(checks, &checks->hosts[i], answers[i], first);
	for (size_t i = 0; i < checks->count; i++)
		if (answers[i])
			json_add(checks->out->scripts, NULL, answers[i]);
}

size_t doctor(const struct hosts *hosts, const struct provision_files *files, size_t width,
	      const struct json *script, struct findings *out)
{
	struct agents agents = { .hosts = hosts, .service = "reach", .width = width };
	struct checks checks = { .sessions = &agents.sessions,
				 .routes = files->routes,
				 .count = hosts->count,
				 .out = out };
	size_t problems = 0;

	checks.hosts = xcalloc(hosts->count, sizeof(*checks.hosts));
	files->routes->is_thorough = true;
	agents_open(&agents, files);
	for (size_t i = 0; i < hosts->count; i++) {
		checks.hosts[i].host = &hosts->entries[i];
		checks.hosts[i].listener =
			json_get(files->routes->network.listeners, hosts->entries[i].name);
		if (agents.status[i] == 0)
			checks.hosts[i].agent = &agents.entries[i];
		else
			doctor_add(&checks, &hosts->entries[i], FINDING_PROBLEM, NULL, "%s",
				   agents.errors[i].text);
	}
	examine_all(&checks);
	if (script && !stop_signal())
		examine_scripts(&checks, script);
	for (size_t i = 0; i < hosts->count; i++)
		json_free(checks.hosts[i].facts);
	for (size_t i = 0; i < out->count; i++)
		problems += out->entries[i].level == FINDING_PROBLEM;
	agents_release(&agents);
	free(checks.hosts);
	return problems;
}

void findings_release(struct findings *findings)
{
	for (size_t i = 0; i < findings->count; i++) {
		free(findings->entries[i].text);
		free(findings->entries[i].fix);
	}
	free(findings->entries);
	json_free(findings->summaries);
	json_free(findings->scripts);
	*findings = (struct findings){ 0 };
}
