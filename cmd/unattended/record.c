/* The hosts in the record of a handover. */
#include "cmd/unattended/record.h"

#include "lib/base/error.h"
#include "lib/base/fields.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/run_file.h"
#include "lib/system/fanout.h"
#include "lib/system/log.h"

enum { WIDTH = 32 };

static const struct field host_fields[] = {
	JSON_FIELD(host, name, "name"),
	JSON_FIELD(host, slots, "slots"),
	JSON_FIELD(host, share, "share"),
	JSON_FIELD(host, connect_timeout_s, "timeout_s"),
	JSON_FIELD(host, group, "group", .optional = true),
	JSON_FIELD(host, owner.given, "owner", .optional = true),
	{ 0 },
};

struct vote {
	const struct json *hosts;
	bool (*reach)(void *arg, const char *host);
	void *arg;
	_Atomic long margin;
};

static void count_vote(void *arg, size_t i)
{
	struct vote *vote = arg;
	const struct json *host = json_at(vote->hosts, i);

	if (json_get_bool(host, "votes", false))
		vote->margin += vote->reach(vote->arg, json_get_text_or(host, "name", "")) ? 1 : -1;
}

long record_margin(const struct json *record, bool (*reach)(void *arg, const char *host), void *arg)
{
	struct vote vote = { json_get(record, "hosts"), reach, .arg = arg };

	fanout_each(json_size(vote.hosts), WIDTH, count_vote, &vote);
	return vote.margin;
}

struct json *record_add_host(struct json *list, const struct host *host)
{
	struct json *entry = json_add_object(list, NULL);

	fields_add_json(entry, host_fields, host);
	if (host->public_ports)
		json_add(entry, "public_ports", json_clone(host->public_ports));
	return entry;
}

struct hosts record_hosts(const struct json *list)
{
	struct hosts hosts = { .entries = xcalloc(json_size(list), sizeof(struct host)) };

	for (const struct json *entry; (entry = json_at(list, hosts.count));) {
		struct host *host = &hosts.entries[hosts.count++];
		const struct json *ports = json_get(entry, "public_ports");

		fields_get_json(host, host_fields, entry);
		host->public_ports = ports ? json_clone(ports) : NULL;
		host->address = xstrdup(host->name);
	}
	return hosts;
}

void record_resize(const char *run_dir, const struct json *request)
{
	SCOPED_JSON struct json *record = run_file_json(run_dir, RUNDIR_UNATTENDED);
	const struct json *members = json_get(request, "members");
	struct json *hosts;
	struct error err;

	if (!json_get(record, "hosts"))
		return;
	hosts = json_clone(json_get(record, "hosts"));
	for (size_t i = 0; i < json_size(members); i++) {
		const char *name = json_get_text(json_at(members, i), "name");
		size_t k = 0;

		while (k < json_size(hosts) && !json_has_text(json_at(hosts, k), "name", name))
			k++;
		if (k == json_size(hosts))
			json_add(hosts, NULL, json_clone(json_at(members, i)));
	}
	json_add(record, "hosts", hosts);
	json_copy_member(record, request, "ranks");
	if (run_file_write_json(run_dir, RUNDIR_UNATTENDED, record, &err) < 0)
		log_warn("%s", err.text);
}
