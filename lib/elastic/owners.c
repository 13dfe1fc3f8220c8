/* Hosts that a run may use only while their owners do not need them. */
#include "lib/elastic/owners.h"

#include <stddef.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/elastic/members.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/reconnect.h"
#include "lib/system/log.h"

bool owners_ask(struct members *members)
{
	bool any = false;

	for (size_t i = 0; i < members->count; i++) {
		const struct host *host = &members->entries[i].host;

		if (!host->owner.given)
			continue;
		members_lose(members, host->name, false,
			     "checking whether someone is using the host");
		any = true;
	}
	return any;
}

/* True if the owner needs the host, with the reason. */
static bool is_owned(const struct elastic_member *member, struct error *why)
{
	if (!member->host.owner.given || !member->lost || reconnect_done(member->lost))
		return false;
	if (reconnect_error(member->lost, why))
		return reconnect_owned(member->lost);
	error_set(why, "%s", member->why); /* it will be asked */
	return true;
}

void owners_log(const struct members *members)
{
	struct error why;

	for (size_t i = 0; i < members->count; i++)
		if (is_owned(&members->entries[i], &why))
			log_info("%s; the host will join the run when it is free", why.text);
}

void owners_yield(struct members *members, const char *name, const char *why)
{
	members_lose(members, name, false, why);
	for (size_t i = 0; i < members->count; i++)
		members->entries[i].owned |= strcmp(members->entries[i].host.name, name) == 0;
}

const char *owners_reason(const struct members *members, const struct hosts *training)
{
	for (size_t i = 0; i < members->count; i++) {
		const struct elastic_member *member = &members->entries[i];

		for (size_t k = 0; member->owned && k < training->count; k++)
			if (strcmp(training->entries[k].name, member->host.name) == 0)
				return member->why;
	}
	return NULL;
}

bool owners_hold(const struct members *members, struct error *why)
{
	size_t slots = 0;
	struct error all = *why, one;

	for (size_t i = 0; i < members->count; i++) {
		const struct elastic_member *member = &members->entries[i];

		if (is_owned(member, &one))
			error_append(&all, "; %s", one.text);
		else if (member->lost && !reconnect_done(member->lost))
			continue;
		slots += member->host.slots;
	}
	if (slots < members->least)
		return false;
	*why = all;
	return true;
}

void owners_warn(const struct hosts *hosts, bool movable)
{
	for (size_t i = 0; i < hosts->count; i++)
		if (hosts->entries[i].owner.given) {
			log_warn(
				"host '%s' has `owner:` set in the hosts file; the run uses idle "
				"priority there, but will not release the host when its local user "
				"needs it; %s",
				hosts->entries[i].name,
				movable ? "use --ranks 1..N to move to other hosts automatically"
					: "stop the run manually in that case");
			return;
		}
}
