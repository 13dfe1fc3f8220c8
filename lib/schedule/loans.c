/* Hosts on loan, in lists by their free slots. */
#include "lib/schedule/loans.h"

#include <stdlib.h>

#include "lib/base/memory.h"

static void loans_unlink(struct loans *loans, size_t host)
{
	struct loans_host *self = &loans->hosts[host];

	if (self->previous < loans->most)
		loans->hosts[self->previous].next = self->next;
	else
		loans->lists[self->free] = self->next;
	if (self->next < loans->most)
		loans->hosts[self->next].previous = self->previous;
}

static void loans_link(struct loans *loans, size_t host, size_t free_slots)
{
	struct loans_host *self = &loans->hosts[host];

	self->free = free_slots;
	self->previous = loans->most;
	self->next = loans->lists[free_slots];
	if (self->next < loans->most)
		loans->hosts[self->next].previous = host;
	loans->lists[free_slots] = host;
}

void loans_init(struct loans *loans, size_t most, size_t each)
{
	*loans = (struct loans){ .most = most, .each = each };
	loans->hosts = xcalloc(most, sizeof(*loans->hosts));
	loans->lists = xcalloc(each + 1, sizeof(*loans->lists));
	for (size_t i = 0; i < most; i++)
		loans->hosts[i].free = LOANS_HOME;
	for (size_t i = 0; i <= each; i++)
		loans->lists[i] = most;
}

void loans_release(struct loans *loans)
{
	free(loans->hosts);
	free(loans->lists);
	*loans = (struct loans){ 0 };
}

static void change(struct loans *loans, size_t host, size_t free_slots)
{
	loans->free += free_slots - loans->hosts[host].free;
	loans_unlink(loans, host);
	loans_link(loans, host, free_slots);
}

static void add_part(struct loans_share *share, size_t host, size_t slots)
{
	share->slots += slots;
	for (size_t i = 0; i < share->count; i++) {
		if (share->parts[i].host == host) {
			share->parts[i].slots += slots;
			return;
		}
	}
	ARRAY_APPEND(share->parts, share->count, (struct loans_part){ host, slots });
}

void loans_take(struct loans *loans, struct loans_share *share, size_t slots)
{
	while (slots) {
		size_t fit = slots < loans->each ? slots : loans->each, taken;

		while (fit < loans->each && loans->lists[fit] == loans->most)
			fit++;
		while (loans->lists[fit] == loans->most)
			fit--; /* on none: the emptiest first */
		taken = slots < fit ? slots : fit;
		add_part(share, loans->lists[fit], taken);
		change(loans, loans->lists[fit], fit - taken);
		slots -= taken;
	}
}

void loans_return(struct loans *loans, struct loans_share *share, size_t slots)
{
	while (slots) {
		struct loans_part *last = &share->parts[share->count - 1];
		size_t dropped = slots < last->slots ? slots : last->slots;

		change(loans, last->host, loans->hosts[last->host].free + dropped);
		last->slots -= dropped;
		share->slots -= dropped;
		share->count -= !last->slots;
		slots -= dropped;
	}
}

void loans_grow(struct loans *loans)
{
	size_t host = 0;

	while (loans->hosts[host].free != LOANS_HOME)
		host++;
	loans_link(loans, host, loans->each);
	loans->free += loans->each;
	loans->count++;
}

void loans_shrink(struct loans *loans, size_t host)
{
	loans_unlink(loans, host);
	loans->hosts[host].free = LOANS_HOME;
	loans->free -= loans->each;
	loans->count--;
}

size_t loans_leave(struct loans *loans, struct loans_share *share, size_t host)
{
	for (size_t i = 0; i < share->count; i++) {
		size_t slots = share->parts[i].slots;

		if (share->parts[i].host != host)
			continue;
		change(loans, host, loans->hosts[host].free + slots);
		share->parts[i] = share->parts[--share->count];
		share->slots -= slots;
		return slots;
	}
	return 0;
}

void loans_charge(struct loans *loans, const struct loans_share *share, size_t spare,
		  size_t own_hosts)
{
	for (size_t i = 0; i < share->count; i++)
		if (share->parts[i].slots > spare)
			loans->hosts[share->parts[i].host].cost +=
				1 / (double)(own_hosts + share->count);
}

size_t loans_cheapest(const struct loans *loans)
{
	size_t best = loans->most;

	for (size_t i = 0; i < loans->most; i++) {
		const struct loans_host *host = &loans->hosts[i], *least = &loans->hosts[best];

		if (host->free == LOANS_HOME)
			continue;
		if (best == loans->most || host->cost < least->cost ||
		    (host->cost == least->cost && host->free > least->free))
			best = i;
	}
	return best;
}
