/*
 * Uploads the data files in rounds. Every host's agent reports which files it has, and claims
 * those that no other process is writing: of the hosts that share a home directory, only one
 * receives a file. A round sends files that the same hosts need along one tree. The next round
 * continues where a host stopped, and avoids the edges that failed.
 */
#include "lib/provision/upload/upload.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/connection/routes.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/provision/upload/upload_agent.h"
#include "lib/provision/upload/upload_feed.h"
#include "lib/provision/upload/upload_tree.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/file_watch.h"
#include "lib/system/log.h"

enum { STRIKES = 2 }; /* failed parents, after which a host receives from this machine */

static const double wait_s = 0.05; /* between rounds that only wait for other writers */

struct target {
	struct rounds *rounds;
	struct upload_agent agent; /* without a peer: the host takes no part */
	unsigned strikes;
	size_t restarts; /* after a lost claim or a damaged partial file */
	struct upload_feed *feed;
	uint64_t held, bytes; /* of this round's files */
};

struct rounds {
	struct upload *upload;
	struct target *targets;
	struct upload_tree tree;
	pthread_mutex_t lock;
	struct json *prefixes; /* under lock: maps "FILE BYTES" to the digest of that prefix */
	char key[DIGEST_HEX];
	uint64_t number;
	struct json *batch;		      /* indices of this round's files */
	const struct provision_file *changed; /* no longer has its digest; or NULL */
};

/* A host joins while the run may replace its links, and has only one source anyway. */
const struct links *upload_links(const struct upload *upload)
{
	return upload->joins ? NULL : upload->files->links;
}

const char *upload_ports(const struct upload *upload, size_t host)
{
	const char *ports = host_ports(upload->sessions[host].host, upload->files->ports);

	/* Workers of the run may need a fixed port at any time. */
	return upload->joins && host > 0 && strcmp(ports, "0") != 0 ? "" : ports;
}

void upload_show(struct upload *upload, size_t host, const char *from, uint64_t done,
		 uint64_t bytes)
{
	char text[512];

	if (upload->wanted && from)
		return;
	if (done < bytes && (from || clock_now() < upload->shown + 1))
		return;
	upload->shown = clock_now();
	snprintf(text, sizeof(text), "%s: %s of %s %s%s", upload->sessions[host].host->name,
		 units_show_bytes((double)done).text, units_show_bytes((double)bytes).text,
		 from ? "received from " : "sent", from ? from : "");
	if (done < bytes)
		log_status((double)done / (double)bytes, text);
	else if (upload->wanted)
		log_status(1, "");
	else
		log_info("%s", text);
}

static const char *name_of(const struct rounds *rounds, size_t host)
{
	return host < rounds->upload->count ? rounds->upload->sessions[host].host->name : NULL;
}

static const struct json *state_of(const struct target *target, size_t file)
{
	return json_at(json_get(target->agent.reply, "files"), file);
}

static enum upload_role role_of(const struct target *target, size_t file)
{
	const char *text = json_text(state_of(target, file));

	if (!target->agent.peer)
		return UPLOAD_IDLE;
	return !text ? UPLOAD_NEEDS : strcmp(text, "complete") == 0 ? UPLOAD_HAS : UPLOAD_IDLE;
}

static bool is_wanted(const struct upload *upload, size_t host, size_t file)
{
	return !upload->wanted ||
	       json_get(upload->wanted[host], upload->files->entries[1 + file].digest);
}

static bool has_all(const struct target *target)
{
	const struct upload *upload = target->rounds->upload;
	size_t host = (size_t)(target - target->rounds->targets);

	for (size_t file = 0; file + 1 < upload->files->count; file++)
		if (role_of(target, file) != UPLOAD_HAS && is_wanted(upload, host, file))
			return false;
	return true;
}

/* A host that only served as a source has not failed. */
static void drop(struct rounds *rounds, size_t host, const struct error *err)
{
	struct upload *upload = rounds->upload;

	if (upload->sessions[host].lacks_data && !has_all(&rounds->targets[host])) {
		upload->status[host] = -1;
		upload->errors[host] = *err;
	}
	upload_agent_release(&rounds->targets[host].agent);
}

static void on_all(struct rounds *rounds, size_t width, fanout_action *action)
{
	size_t count = rounds->upload->count;
	SCOPED_FREE struct error *errors = xcalloc(count, sizeof(*errors));
	SCOPED_FREE int *status = xcalloc(count, sizeof(*status));

	fanout(count, width, action, rounds, status, errors, NULL);
	for (size_t i = 0; i < count; i++)
		if (status[i] < 0)
			drop(rounds, i, &errors[i]);
}

/* Derives an ID from a local path; files with the same origin are versions of each other. */
static void upload_origin(char origin[DIGEST_HEX], const char *path)
{
	SCOPED_FREE char *absolute = path_absolute(path), *name = NULL;
	struct utsname here;

	uname(&here);
	name = xasprintf("%s:%s", here.nodename, absolute);
	digest_bytes(origin, name, strlen(name));
}

/* Hosts usually have the same version, so each prefix is hashed only once. */
static bool is_prefix(struct rounds *rounds, size_t index, uint64_t bytes, const char *digest)
{
	const struct provision_file *file = &rounds->upload->files->entries[1 + index];
	SCOPED_FREE char *key = NULL;
	char prefix[DIGEST_HEX] = "";
	bool equal;

	if (file->content.length || file->pack.count || bytes >= file->bytes)
		return false;
	key = xasprintf("%zu %llu", index, (unsigned long long)bytes);
	pthread_mutex_lock(&rounds->lock);
	if (!json_get(rounds->prefixes, key)) {
		digest_prefix(prefix, provision_file_source(file), bytes, IGNORE_ERROR);
		json_add_text(rounds->prefixes, key, prefix);
	}
	equal = json_has_text(rounds->prefixes, key, digest);
	pthread_mutex_unlock(&rounds->lock);
	return equal;
}

/* Returns the `update` request for an agent's first reply, or NULL if it has no other versions.
 * A version that is a prefix of the current file is reused. Older versions are then removed, unless
 * a run on this machine still uses them. */
static struct json *update_new(struct rounds *rounds, const struct json *reply)
{
	const struct json *found = json_get(reply, "versions");
	struct json *request, *list;

	if (json_size(found) == 0)
		return NULL;
	request = json_object_new();
	list = json_add_array(request, "versions");
	for (size_t i = 0; i < json_size(found); i++) {
		struct json *version = json_clone(json_at(found, i));
		uint64_t file = json_get_count(version, "file", UINT64_MAX);
		uint64_t bytes = json_get_count(version, "bytes", 0);
		uint64_t held = json_count(json_at(json_get(reply, "files"), file), UINT64_MAX);
		const char *digest = json_get_text(version, "digest");

		if (digest && file < rounds->upload->files->count - 1) {
			json_add_bool(version, "extend",
				      bytes > held && is_prefix(rounds, file, bytes, digest));
			json_add_bool(version, "remove", !provision_is_pinned(digest));
		}
		json_add(list, NULL, version);
	}
	json_add_text(request, "do", "update");
	return request;
}

static struct json *files_new(const struct upload *upload, size_t host)
{
	const struct provision_files *files = upload->files;
	struct json *list = json_array_new();

	for (size_t i = 1; i < files->count; i++) {
		struct json *entry = json_add_object(list, NULL);
		char origin[DIGEST_HEX];

		upload_origin(origin, files->entries[i].path);
		json_add_text(entry, "digest", files->entries[i].digest);
		if (upload->wanted)
			json_add_bool(entry, "wanted", is_wanted(upload, host, i - 1));
		else
			json_add_text(entry, "origin", origin);
		json_add_count(entry, "bytes", files->entries[i].bytes);
		json_add_bool(entry, "dated", files->entries[i].input != NULL);
	}
	return list;
}

static int open_agent(void *arg, size_t host, struct error *err)
{
	struct rounds *rounds = arg;
	struct upload *upload = rounds->upload;
	struct upload_agent *agent = &rounds->targets[host].agent;
	struct json *request;

	if (!agent->session->ssh || upload->status[host] < 0)
		return 0;
	request = json_object_new();
	json_add_text(request, "key", rounds->key);
	json_add_count(request, "id", host);
	json_add_text(request, "ports", upload_ports(upload, host));
	json_add(request, "files", files_new(upload, host));
	if (upload_agent_open(agent, request, err) < 0)
		return -1;
	request = update_new(rounds, agent->reply);
	if (!request)
		return 0;
	upload_agent_send(agent, request);
	if (upload_agent_await(agent, NULL, NULL, err) < 0)
		return error_prefix(err, "%s", name_of(rounds, host));
	return 0;
}

static void close_agent(void *arg, size_t host)
{
	struct rounds *rounds = arg;

	upload_agent_free_port(&rounds->targets[host].agent);
	upload_agent_release(&rounds->targets[host].agent);
}

static bool is_needed(const struct rounds *rounds, size_t file)
{
	for (size_t i = 0; i < rounds->upload->count; i++)
		if (role_of(&rounds->targets[i], file) == UPLOAD_NEEDS)
			return true;
	return false;
}

static bool has_same_roles(const struct rounds *rounds, size_t file, size_t other)
{
	for (size_t i = 0; i < rounds->upload->count; i++)
		if (role_of(&rounds->targets[i], file) != role_of(&rounds->targets[i], other))
			return false;
	return true;
}

/* Takes the first file that a host needs, and all that have the same sources and receivers. */
static void plan_round(struct rounds *rounds)
{
	const struct provision_files *files = rounds->upload->files;
	size_t first = 0, count = files->count - 1;

	while (first < count && !is_needed(rounds, first))
		first++;
	json_free(rounds->batch);
	rounds->batch = json_array_new();
	for (size_t file = first; file < count; file++)
		if (has_same_roles(rounds, first, file))
			json_add_count(rounds->batch, NULL, file);
	for (size_t i = 0; i < rounds->upload->count; i++) {
		struct target *target = &rounds->targets[i];

		target->held = target->bytes = 0;
		for (size_t k = 0; k < json_size(rounds->batch); k++) {
			size_t file = json_count(json_at(rounds->batch, k), 0);

			target->held += json_count(state_of(target, file), 0);
			target->bytes += files->entries[1 + file].bytes;
		}
		rounds->tree.nodes[i] = (struct upload_node){
			.role = first < count ? role_of(target, first) : UPLOAD_IDLE,
			.held = target->held,
			.direct = rounds->upload->is_direct || target->strikes >= STRIKES,
		};
	}
	upload_tree_build(&rounds->tree);
}

static struct json *transfer_new(const struct rounds *rounds, size_t host)
{
	struct json *request = json_object_new(), *children = json_add_array(request, "children");
	struct json *offsets;
	size_t parent = rounds->tree.nodes[host].parent;

	json_add_text(request, "do", "transfer");
	json_add_count(request, "round", rounds->number);
	for (size_t i = 0; i < rounds->upload->count; i++)
		if (rounds->tree.nodes[i].parent == host)
			json_add(children, NULL, json_clone(rounds->targets[i].agent.peer));
	if (parent == UPLOAD_NONE)
		return request;
	if (parent != UPLOAD_USER)
		json_add(request, "parent", json_clone(rounds->targets[parent].agent.peer));
	offsets = json_add_array(request, "offsets");
	for (size_t k = 0; k < json_size(rounds->batch); k++)
		json_add(offsets, NULL,
			 json_clone(state_of(&rounds->targets[host],
					     json_count(json_at(rounds->batch, k), 0))));
	json_add(request, "files", json_clone(rounds->batch));
	return request;
}

static int take_beat(void *arg, const struct json *beat, struct error *err)
{
	struct target *target = arg;
	struct rounds *rounds = target->rounds;
	uint64_t done = target->held + json_get_count(beat, "received", 0);

	if (json_get_count(beat, "round", 0) != rounds->number)
		return 0;
	if (done > target->held && done < target->bytes)
		upload_show(rounds->upload, (size_t)(target - rounds->targets), NULL, done,
			    target->bytes);
	return upload_feed_beat(target->feed, beat, err);
}

static bool is_batch_here(const struct rounds *rounds)
{
	for (size_t k = 0; k < json_size(rounds->batch); k++)
		if (!rounds->upload->files->entries[1 + json_count(json_at(rounds->batch, k), 0)]
			     .path[0])
			return false;
	return true;
}

static int transfer(void *arg, size_t host, struct error *err)
{
	struct rounds *rounds = arg;
	struct target *target = &rounds->targets[host];
	size_t parent = rounds->tree.nodes[host].parent;
	SCOPED_JSON struct json *request = NULL;
	int status;

	if (!target->agent.peer)
		return 0;
	if (parent == UPLOAD_USER && rounds->changed)
		return error_set(err, "%s: " FILE_CHANGED, name_of(rounds, host),
				 rounds->changed->path);
	if (parent == UPLOAD_USER && !is_batch_here(rounds))
		return error_set(err, "%s: cannot receive files from the other hosts",
				 name_of(rounds, host));
	request = transfer_new(rounds, host);
	upload_agent_send(&target->agent, json_clone(request));
	if (parent == UPLOAD_USER)
		target->feed = upload_feed_start(&target->agent, rounds->upload->files, request);
	status = upload_agent_await(&target->agent, target->feed ? take_beat : NULL, target, err);
	if (target->feed)
		target->agent.session->sent += upload_feed_end(target->feed, status < 0);
	target->feed = NULL;
	if (status < 0)
		return error_prefix(err, "%s", name_of(rounds, host));
	if (parent != UPLOAD_NONE && !json_get(target->agent.reply, "problem"))
		upload_show(rounds->upload, host, name_of(rounds, parent), target->bytes,
			    target->bytes);
	return 0;
}

static void find_changed(struct rounds *rounds)
{
	for (size_t k = 0; k < json_size(rounds->batch) && !rounds->changed; k++) {
		const struct provision_file *file =
			&rounds->upload->files
				 ->entries[1 + json_count(json_at(rounds->batch, k), 0)];
		char digest[DIGEST_HEX] = "";

		if (file->content.length)
			continue;
		if (file->pack.count)
			pack_digest(digest, &file->pack, IGNORE_ERROR);
		else
			digest_prefix(digest, provision_file_source(file), file->bytes,
				      IGNORE_ERROR);
		if (strcmp(digest, file->digest) != 0)
			rounds->changed = file;
	}
}

static bool has_succeeded(const struct target *target)
{
	return target->agent.peer && !json_get(target->agent.reply, "problem");
}

static bool may_restart(struct target *target)
{
	return target->restarts++ < STRIKES * target->rounds->upload->files->count;
}

/* Every failure uses up a host, an edge or a restart, or follows from one that does, so the rounds
 * end. A wrong digest removes the partial file, which may have been the damaged part. */
static void judge(struct rounds *rounds, size_t host)
{
	struct target *target = &rounds->targets[host];
	const char *problem = json_get_text(target->agent.reply, "problem");
	const char *kind = json_get_text(target->agent.reply, "kind");
	size_t parent = rounds->tree.nodes[host].parent;
	struct error err;

	if (!problem || !kind || parent == UPLOAD_NONE)
		return;
	if (strcmp(kind, "claim") == 0) {
		if (may_restart(target))
			return;
	} else if (parent != UPLOAD_USER) {
		if (strcmp(kind, "connect") != 0 && !has_succeeded(&rounds->targets[parent]))
			return;
		upload_tree_cut(&rounds->tree, parent, host);
		(target->strikes++ == 0 && !rounds->upload->wanted ? log_info : log_debug)(
			"%s: cannot receive files from %s: %s", name_of(rounds, host),
			name_of(rounds, parent), problem);
		return;
	}
	if (strcmp(kind, "digest") == 0) {
		find_changed(rounds);
		if (rounds->changed || (target->held > 0 && may_restart(target)))
			return;
	}
	error_set(&err, "%s: %s; run again to resume the upload", name_of(rounds, host), problem);
	drop(rounds, host, &err);
}

static bool is_done(const struct rounds *rounds)
{
	for (size_t i = 0; i < rounds->upload->count; i++)
		if (rounds->targets[i].agent.peer && !has_all(&rounds->targets[i]))
			return false;
	return true;
}

/* Hosts forward the data to each other, so the largest need determines the time. */
static void announce(const struct rounds *rounds)
{
	const struct provision_files *files = rounds->upload->files;
	const double noticeable = 64 << 20, gigabit = 125e6;
	uint64_t most = 0;
	size_t hosts = 0;

	for (size_t i = 0; i < rounds->upload->count; i++) {
		const struct target *target = &rounds->targets[i];
		uint64_t bytes = 0;

		for (size_t file = 0; file + 1 < files->count; file++)
			if (role_of(target, file) == UPLOAD_NEEDS)
				bytes += files->entries[1 + file].bytes -
					 json_count(state_of(target, file), 0);
		hosts += bytes > 0;
		most = bytes > most ? bytes : most;
	}
	if ((double)most >= noticeable)
		log_info("uploading %s to %zu host%s, which takes at least %s at 1 Gbit/s",
			 units_show_bytes((double)most).text, hosts, hosts == 1 ? "" : "s",
			 units_show_seconds((double)most / gigabit).text);
}

/* A host joins on another thread than the one that owns the routes. */
static void cut_relayed(struct rounds *rounds)
{
	const struct upload *upload = rounds->upload;

	for (size_t a = 0; a < upload->count && !upload->joins; a++)
		for (size_t b = 0; b < a; b++)
			if (routes_are_relayed(upload->files->routes, name_of(rounds, a),
					       name_of(rounds, b)))
				upload_tree_cut(&rounds->tree, a, b);
}

static void run_rounds(struct rounds *rounds)
{
	struct upload *upload = rounds->upload;

	for (size_t i = 0; i < upload->count; i++)
		rounds->targets[i] = (struct target){
			.rounds = rounds,
			.agent = { .session = &upload->sessions[i], .stop = upload->stop },
		};
	upload_tree_init(&rounds->tree, upload->sessions, upload->count, upload_links(upload));
	cut_relayed(rounds);
	on_all(rounds, upload->width, open_agent);
	if (!upload->wanted)
		announce(rounds);
	while (!is_done(rounds)) {
		rounds->number++;
		plan_round(rounds);
		if (json_size(rounds->batch) == 0)
			clock_sleep(wait_s);
		on_all(rounds, upload->count, transfer);
		for (size_t i = 0; i < upload->count; i++)
			judge(rounds, i);
	}
	fanout_each(upload->count, upload->count, close_agent, rounds);
}

void upload_data(struct upload *upload)
{
	struct rounds rounds = { .upload = upload, .lock = PTHREAD_MUTEX_INITIALIZER };
	bool needed = false;
	struct error err;
	int status;

	for (size_t i = 0; i < upload->count; i++)
		needed |= upload->status[i] == 0 && upload->sessions[i].lacks_data;
	if (!needed)
		return;
	rounds.targets = xcalloc(upload->count, sizeof(*rounds.targets));
	rounds.prefixes = json_object_new();
	status = upload_key(rounds.key, &err);
	if (status == 0)
		run_rounds(&rounds);
	for (size_t i = 0; i < upload->count; i++) {
		if (status < 0 && upload->status[i] == 0)
			drop(&rounds, i, &err);
		upload->sessions[i].lacks_data &= upload->status[i] < 0;
	}
	memory_wipe(rounds.key, sizeof(rounds.key));
	json_free(rounds.prefixes);
	upload_tree_release(&rounds.tree);
	json_free(rounds.batch);
	free(rounds.targets);
}
