/* Membership of an elastic run. */
#include "lib/elastic/members.h"

#include <math.h>
#include <stdint.h>
#include <stdio.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/provision/provision.h"
#include "lib/provision/reconnect.h"
#include "lib/provision/upload/upload_sources.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define CALM_S	    30.0 /* a loss sooner after the last one, or after a return, is a repeated one */
#define WAIT_S	    10.0 /* a host with repeated losses is left out for this time, then twice it ... */
#define WAIT_MOST_S 300.0

#define PREPARED "being provisioned"

enum { LOGGED_BYTES = 8192, HOSTS_EXPLAINED = 3 };

int members_parse(struct members *members, const char *range, struct error *err)
{
	unsigned least, most;
	int end = 0;

	if (sscanf(range, "%5u..%5u%n", &least, &most, &end) != 2 || range[end]) {
		end = 0;
		if (sscanf(range, "%5u%n", &least, &end) != 1 || range[end])
			return error_set(
				err, "--ranks: invalid range '%s'; expected MIN..MAX, such as 2..8",
				range);
		most = least;
	}
	if (least == 0 || most < least || most > UINT16_MAX)
		return error_set(err, "--ranks: invalid range '%s'; expected 1 <= MIN <= MAX <= %d",
				 range, UINT16_MAX);
	members->least = least;
	members->most = most;
	return 0;
}

static struct elastic_member *members_find(const struct members *members, const char *name)
{
	for (size_t i = 0; i < members->count; i++)
		if (strcmp(members->entries[i].host.name, name) == 0)
			return &members->entries[i];
	return NULL;
}

static void member_release(struct elastic_member *member)
{
	reconnect_free(member->lost);
	free(member->why);
	buf_release(&member->logged);
	*member = (struct elastic_member){ 0 };
}

/* Takes ownership of the hosts, because sessions borrow their strings. */
static void keep_list(struct members *members, struct hosts *hosts, bool only_names)
{
	ARRAY_APPEND(members->lists, members->list_count,
		     (struct members_list){ *hosts, only_names });
	*hosts = (struct hosts){ 0 };
}

void members_take(struct members *members, struct hosts *hosts)
{
	members->entries = xcalloc(hosts->count, sizeof(*members->entries));
	for (members->count = 0; members->count < hosts->count; members->count++)
		members->entries[members->count].host = hosts->entries[members->count];
	keep_list(members, hosts, false);
}

static bool is_present(const struct elastic_member *member)
{
	return !member->lost || reconnect_done(member->lost);
}

static void set_absent(struct elastic_member *member, const char *why)
{
	reconnect_free(TAKE(member->lost));
	free(member->why);
	member->why = xstrdup(why);
	member->since = clock_now();
}

static void ask_again(const struct members *members, struct elastic_member *member, double wait_s)
{
	struct error err;

	member->lost = reconnect_new(&member->host, members->files, wait_s, &err);
	if (!member->lost)
		log_warn("%s", err.text);
}

/* The newest settings of a host that the run has or had; NULL: none. */
static const struct host *known_host(const struct members *members, const char *name)
{
	for (size_t i = members->list_count; i-- > 0;) {
		const struct members_list *list = &members->lists[i];

		for (size_t k = 0; k < list->hosts.count && !list->only_names; k++)
			if (strcmp(list->hosts.entries[k].name, name) == 0)
				return &list->hosts.entries[k];
	}
	return NULL;
}

struct hosts members_complete(const struct members *members, const struct hosts *hosts,
			      bool only_names)
{
	struct hosts all = { .entries = xcalloc(hosts->count, sizeof(*all.entries)),
			     .count = hosts->count };

	for (size_t i = 0; i < all.count; i++) {
		const struct host *given = &hosts->entries[i];
		const struct host *known = only_names ? known_host(members, given->name) : NULL;

		all.entries[i] = known ? *known : *given;
		all.entries[i].slots = given->one_slot ? all.entries[i].slots : given->slots;
	}
	return all;
}

void members_replace(struct members *members, struct hosts *hosts, bool only_names)
{
	struct elastic_member *entries = xcalloc(hosts->count, sizeof(*entries));
	SCOPED_FREE struct host *complete = members_complete(members, hosts, only_names).entries;
	size_t count = hosts->count;

	for (size_t i = 0; i < count; i++) {
		const struct elastic_member *before = members_find(members, hosts->entries[i].name);

		entries[i].host = complete[i];
		entries[i].prepared = before && before->prepared;
		if (before && !before->lost)
			continue;
		entries[i].prepared = true;
		entries[i].why = xstrdup(before ? before->why : PREPARED);
		entries[i].since = before ? before->since : clock_now();
		ask_again(members, &entries[i], 0);
	}
	keep_list(members, hosts, only_names);
	for (size_t i = 0; i < members->count; i++)
		member_release(&members->entries[i]);
	free(members->entries);
	members->entries = entries;
	members->count = count;
}

bool members_prepare(const struct members *members)
{
	for (size_t i = 0; i < members->count; i++)
		if (!is_present(&members->entries[i]) &&
		    !reconnect_error(members->entries[i].lost, IGNORE_ERROR))
			return true;
	return false;
}

bool members_miss(const struct members *members, const struct hosts *training)
{
	struct hosts all = members_hosts(members);
	size_t staying = members_staying(training, &all);

	free(all.entries);
	return staying < hosts_slots(training);
}

size_t members_staying(const struct hosts *now, const struct hosts *next)
{
	size_t staying = 0;

	for (size_t i = 0; i < now->count; i++)
		for (size_t k = 0; k < next->count; k++)
			if (strcmp(now->entries[i].name, next->entries[k].name) == 0)
				staying +=
					numbers_min(now->entries[i].slots, next->entries[k].slots);
	return staying;
}

size_t members_slots(const struct members *members)
{
	size_t slots = 0;

	for (size_t i = 0; i < members->count; i++)
		slots += members->entries[i].host.slots;
	return slots;
}

size_t members_most(const struct members *members)
{
	return numbers_min(members_slots(members), members->most);
}

struct hosts members_full(const struct members *members)
{
	struct hosts all = members_hosts(members);
	size_t left = members->most;

	for (all.count = 0; all.count < members->count && left > 0; all.count++) {
		all.entries[all.count].slots = numbers_min(all.entries[all.count].slots, left);
		left -= all.entries[all.count].slots;
	}
	return all;
}

/* Returns the slots of the hosts in `only`, or 0 if the spare hosts are needed too. */
static size_t slots_without_spares(const struct members *members)
{
	size_t slots = 0;

	for (size_t i = 0; members->only && i < members->count; i++) {
		const struct elastic_member *member = &members->entries[i];

		if (!opt_texts_contain(members->only, member->host.name))
			continue;
		if (!is_present(member))
			return 0;
		slots += member->host.slots;
	}
	return slots >= members->least ? slots : 0;
}

size_t members_ranks(const struct members *members, struct error *err)
{
	size_t slots = 0, ranks;

	for (size_t i = 0; i < members->count; i++)
		if (is_present(&members->entries[i]))
			slots += members->entries[i].host.slots;
	ranks = slots < members->most ? slots : members->most;
	if (ranks < members->least) {
		error_set(err, "only %zu rank%s can train, but --ranks requires at least %zu",
			  ranks, ranks == 1 ? "" : "s", members->least);
		return 0;
	}
	while (ranks >= members->least && members->fits(members->arg, ranks, err) < 0)
		ranks--;
	if (slots_without_spares(members))
		ranks = numbers_min(ranks, slots_without_spares(members));
	return ranks < members->least ? 0 : ranks;
}

/* A host that is not needed yet, but may be soon. */
static void prepare_spare(const struct members *members, struct elastic_member *member)
{
	if (member->prepared || member->host.local || !members->files->count)
		return;
	member->prepared = true;
	set_absent(member, PREPARED);
	ask_again(members, member, 0);
}

struct hosts members_next(const struct members *members, size_t ranks)
{
	struct hosts next = { .entries = xcalloc(members->count, sizeof(*next.entries)) };
	bool spares_wait = slots_without_spares(members) > 0;

	for (size_t i = 0; i < members->count && ranks > 0; i++) {
		struct host *host = &next.entries[next.count];

		if (!is_present(&members->entries[i]) ||
		    (spares_wait &&
		     !opt_texts_contain(members->only, members->entries[i].host.name)))
			continue;
		*host = members->entries[i].host;
		host->slots = ranks < host->slots ? ranks : host->slots;
		ranks -= host->slots;
		next.count++;
	}
	return next;
}

static void member_return(struct elastic_member *member)
{
	if (member->lost)
		member->since = clock_now();
	reconnect_free(TAKE(member->lost));
	buf_release(&member->logged);
}

void members_choose(struct members *members, const struct hosts *next)
{
	size_t chosen = 0;

	if (members->files->sources)
		upload_sources_retain(members->files->sources, next);
	for (size_t i = 0; i < members->count; i++) {
		struct elastic_member *member = &members->entries[i];

		member->noted = member->owned = false;
		if (chosen < next->count && next->entries[chosen].name == member->host.name) {
			member_return(member);
			member->rejected = false;
			member->prepared = members->files->count > 0;
			chosen++;
		} else if (is_present(member)) {
			prepare_spare(members, member);
		}
	}
}

struct hosts members_hosts(const struct members *members)
{
	struct hosts all = { .entries = xcalloc(members->count, sizeof(*all.entries)),
			     .count = members->count };

	for (size_t i = 0; i < all.count; i++)
		all.entries[i] = members->entries[i].host;
	return all;
}

void members_record(const struct members *members, const struct rundir *rundir)
{
	struct hosts all = members_hosts(members);
	SCOPED_BUF struct buf text = { 0 };
	struct error err;

	hosts_print(&all, &text);
	if (rundir_write(rundir, RUNDIR_POOL, text.data, text.length, &err) < 0)
		log_warn("%s", err.text);
	free(all.entries);
}

bool members_lose(struct members *members, const char *name, bool answers, const char *why)
{
	struct elastic_member *member = members_find(members, name);
	double now = clock_now(), wait_s = 0;
	bool returns;

	if (!member || member->noted)
		return false;
	member->noted = true;
	returns = member->host.owner.given && member->since > 0; /* not at once */
	member->losses = now < member->since + CALM_S ? member->losses + 1 : 1;
	set_absent(member, why);
	if (answers && member->losses == 1)
		return true;
	if (member->losses > 1 || returns)
		wait_s = fmin(ldexp(WAIT_S, (int)member->losses - 2 + returns), WAIT_MOST_S);
	ask_again(members, member, wait_s);
	return true;
}

bool members_reject(struct members *members, const char *name, const char *why)
{
	struct elastic_member *member = members_find(members, name);
	size_t slots = 0;

	if (member && !member->rejected) {
		member->rejected = member->noted = true;
		set_absent(member, why);
		ask_again(members, member, WAIT_MOST_S);
	}
	for (size_t i = 0; i < members->count; i++)
		if (!members->entries[i].rejected)
			slots += members->entries[i].host.slots;
	return slots >= members->least;
}

void members_drop_slot(struct members *members, const struct host *training)
{
	struct elastic_member *member = members_find(members, training->name);
	size_t left = member ? numbers_min(member->host.slots, training->slots) - 1 : 0;

	if (left > 0 && members_slots(members) - member->host.slots + left >= members->least)
		member->host.slots = left;
}

void members_regain(struct members *members, const char *name)
{
	struct elastic_member *member = members_find(members, name);

	if (member && !member->host.owner.given && !member->rejected)
		member_return(member);
}

/* Finds the error of the last attempt to reach a host that is not merely in use by its owner. */
static bool has_failed(const struct elastic_member *member, struct error *err)
{
	return !is_present(member) && reconnect_error(member->lost, err) &&
	       !reconnect_owned(member->lost);
}

/* A stop interrupts the connections, which is no fault of their hosts. */
void members_announce(struct members *members)
{
	for (size_t i = 0; i < members->count && !stop_signal(); i++) {
		struct elastic_member *member = &members->entries[i];
		struct error err;

		if (!has_failed(member, &err) || strcmp(member->why, err.text) == 0 ||
		    member->logged.length > LOGGED_BYTES ||
		    strstr(buf_text(&member->logged), err.text))
			continue;
		log_warn("'%s' cannot join and is excluded for now: %s", member->host.name,
			 err.text);
		buf_addf(&member->logged, "%s\n", err.text);
	}
}

void members_explain(const struct members *members, struct error *err)
{
	struct error why;

	for (size_t i = 0, told = 0; i < members->count && told < HOSTS_EXPLAINED; i++)
		if (has_failed(&members->entries[i], &why)) {
			error_append(err, "; %s", why.text);
			told++;
		}
}

void members_add_lost(const struct members *members, struct json *to)
{
	struct json *lost = json_add_array(to, "lost");

	for (size_t i = 0; i < members->count; i++) {
		const struct elastic_member *member = &members->entries[i];
		struct json *json;
		struct error err;

		if (is_present(member))
			continue;
		json = json_add_object(lost, NULL);
		json_add_text(json, "host", member->host.name);
		json_add_text(json, "why", member->why);
		json_add_real(json, "for_s", clock_now() - member->since);
		if (reconnect_error(member->lost, &err))
			json_add_text(json, "error", err.text);
	}
}

void members_release(struct members *members)
{
	for (size_t i = 0; i < members->count; i++)
		member_release(&members->entries[i]);
	free(members->entries);
	for (size_t i = 0; i < members->list_count; i++)
		hosts_release(&members->lists[i].hosts);
	free(members->lists);
	*members = (struct members){ 0 };
}
