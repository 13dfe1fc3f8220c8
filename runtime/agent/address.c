/* Chooses this host's listening address, and its public address if it is behind NAT. */
#define _DEFAULT_SOURCE /* getifaddrs */
#include "runtime/agent/address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"

struct network {
	int family;
	unsigned char address[16];
	unsigned bits;
};

struct interface {
	char name[IF_NAMESIZE], address[INET6_ADDRSTRLEN];
	char subnet[INET6_ADDRSTRLEN + 12];
	unsigned flags;
};

static int parse_network(struct network *out, const char *text)
{
	char address[64];
	unsigned bits;
	char rest;

	if (sscanf(text, "%63[^/]/%3u%c", address, &bits, &rest) != 2)
		return -1;
	out->family = strchr(address, ':') ? AF_INET6 : AF_INET;
	out->bits = bits;
	if (bits > (out->family == AF_INET6 ? 128u : 32u))
		return -1;
	return inet_pton(out->family, address, out->address) == 1 ? 0 : -1;
}

static const unsigned char *raw_address(const struct sockaddr *from)
{
	if (from->sa_family == AF_INET6)
		return ((const struct sockaddr_in6 *)(const void *)from)->sin6_addr.s6_addr;
	return (const unsigned char *)&((const struct sockaddr_in *)(const void *)from)->sin_addr;
}

static bool within(const struct sockaddr *from, const struct network *network)
{
	const unsigned char *address = raw_address(from);

	for (unsigned bit = 0; bit < network->bits; bit++) {
		unsigned mask = 0x80u >> (bit % 8);

		if ((address[bit / 8] ^ network->address[bit / 8]) & mask)
			return false;
	}
	return true;
}

static void set_subnet(struct interface *interface, const struct ifaddrs *from)
{
	struct network network = { .family = from->ifa_addr->sa_family };
	const unsigned char *mask = raw_address(from->ifa_netmask);
	char text[INET6_ADDRSTRLEN] = "";

	for (size_t i = 0; i < (network.family == AF_INET6 ? 16u : 4u); i++) {
		network.address[i] = raw_address(from->ifa_addr)[i] & mask[i];
		network.bits += (unsigned)__builtin_popcount(mask[i]);
	}
	inet_ntop(network.family, network.address, text, sizeof(text));
	snprintf(interface->subnet, sizeof(interface->subnet), "%s/%u", text, network.bits);
}

/* Returns the IPv4 and then the IPv6 addresses of this host. Caller frees. */
static struct interface *list_interfaces(size_t *count)
{
	struct interface *list = NULL;
	struct ifaddrs *all;

	*count = 0;
	if (getifaddrs(&all) < 0)
		return NULL;
	for (struct ifaddrs *at = all; at; at = at->ifa_next) {
		struct interface next = { .flags = at->ifa_flags };

		snprintf(next.name, sizeof(next.name), "%s", at->ifa_name);
		if (!at->ifa_addr || !inet_ntop(at->ifa_addr->sa_family, raw_address(at->ifa_addr),
						next.address, sizeof(next.address)))
			continue;
		if (at->ifa_netmask)
			set_subnet(&next, at);
		ARRAY_APPEND(list, *count, next);
	}
	freeifaddrs(all);
	return list;
}

/* Our end of the route to a numeric address; "": there is none. */
static char *address_towards(const char *address)
{
	const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_DGRAM };
	struct sockaddr_storage here = { 0 };
	socklen_t length = sizeof(here);
	struct addrinfo *to;
	char text[INET6_ADDRSTRLEN] = "";
	int fd;

	if (getaddrinfo(address, "9", &hints, &to) != 0)
		return xstrdup("");
	fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd >= 0 && connect(fd, to->ai_addr, to->ai_addrlen) == 0 && /* sends nothing */
	    getsockname(fd, (struct sockaddr *)&here, &length) == 0)
		inet_ntop(here.ss_family, raw_address((struct sockaddr *)&here), text,
			  sizeof(text));
	file_close(&fd);
	freeaddrinfo(to);
	return xstrdup(text);
}

static bool is_given(const char *hint)
{
	return hint && hint[0];
}

static bool is_within(const char *address, const char *network_text)
{
	const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST };
	struct network network;
	struct addrinfo *found;
	bool inside;

	if (!is_given(address) || parse_network(&network, network_text) < 0 ||
	    getaddrinfo(address, NULL, &hints, &found) != 0)
		return false;
	inside = found->ai_family == network.family && within(found->ai_addr, &network);
	freeaddrinfo(found);
	return inside;
}

/* True for the ranges that hosts behind NAT have: RFC 1918, RFC 6598 and RFC 4193. */
static bool is_private(const char *address)
{
	static const char *const ranges[] = { "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16",
					      "100.64.0.0/10", "fc00::/7" };

	for (size_t i = 0; i < ARRAY_SIZE(ranges); i++)
		if (is_within(address, ranges[i]))
			return true;
	return false;
}

/* True for the address that an interface's name stands for: its first one, except for link-local
 * IPv6 addresses, which cannot be dialled without a scope. */
static bool is_primary(const struct interface *all, size_t i)
{
	for (size_t k = 0; k <= i; k++)
		if (strcmp(all[k].name, all[i].name) == 0 &&
		    !is_within(all[k].address, "fe80::/10"))
			return k == i;
	return false;
}

static bool can_bind(const char *address)
{
	uint16_t port = 0;
	int fd;

	return sock_listen(&fd, address, &port, IGNORE_ERROR) == 0 && close(fd) == 0;
}

/* The IPv4 address of the first interface that is up and not the loopback; else 127.0.0.1. */
static char *from_first_interface(void)
{
	size_t count;
	SCOPED_FREE struct interface *all = list_interfaces(&count);

	for (size_t i = 0; i < count; i++)
		if (!strchr(all[i].address, ':') &&
		    (all[i].flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP)
			return xstrdup(all[i].address);
	return xstrdup("127.0.0.1");
}

/* The first usable one of the routes to a remote host, the SSH client and the default gateway. */
static char *from_routes(const struct address_hints *hints)
{
	/* Addresses reserved for documentation, which only a default route covers. */
	char *choices[] = { address_towards(is_given(hints->towards) ? hints->towards : ""),
			    xstrdup(hints->reached_by), address_towards("192.0.2.1"),
			    address_towards("2001:db8::1") };
	char *picked = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(choices); i++)
		if (!picked && choices[i][0] && !sock_is_loopback(choices[i]))
			picked = choices[i];
		else
			free(choices[i]);
	return picked ? picked : from_first_interface();
}

static char *from_network(const struct address_hints *hints, struct error *err)
{
	struct network network;
	SCOPED_BUF struct buf seen = { 0 };
	size_t count;
	SCOPED_FREE struct interface *all = list_interfaces(&count);

	if (!isalpha((unsigned char)hints->network[0]) &&
	    parse_network(&network, hints->network) < 0) {
		error_set(err, "invalid network '%s'; use CIDR notation, such as 10.0.0.0/24",
			  hints->network);
		return NULL;
	}
	for (size_t i = 0; i < count; i++) {
		if (is_within(all[i].address, hints->network) ||
		    (strcmp(all[i].name, hints->network) == 0 && is_primary(all, i)))
			return xstrdup(all[i].address);
		buf_addf(&seen, "%s%s (%s)", i ? ", " : "", all[i].address, all[i].name);
	}
	if (is_within(hints->dialled, hints->network) ||
	    is_within(hints->data_addr, hints->network))
		return from_routes(hints); /* the network has its public address */
	error_set(err, "this host has no address in network '%s'; its addresses are %s",
		  hints->network, buf_text(&seen));
	return NULL;
}

static int check_picked(const struct address_hints *hints, const char *picked, struct error *err)
{
	if (hints->data_addr[0] && strcmp(picked, hints->data_addr) != 0 && !is_private(picked))
		return error_set(err,
				 "cannot listen on '%s', which is not an address of this host; "
				 "correct `data_addr:` in the hosts file (the host has the public "
				 "address '%s', so it is not behind NAT)",
				 hints->data_addr, picked);
	if (sock_is_loopback(picked) && !hints->loopback_allowed &&
	    (hints->data_addr[0] || hints->network[0]))
		return error_as(
			err, ERROR_LOOPBACK,
			"'%s' is a loopback address, which other hosts cannot reach; change "
			"`network:` or `data_addr:` for this host in the hosts file",
			picked);
	return 0;
}

char *address_pick(const struct address_hints *hints, struct error *err)
{
	SCOPED_FREE char *picked = NULL;

	if (hints->data_addr[0] &&
	    (sock_is_loopback(hints->data_addr) || can_bind(hints->data_addr)))
		picked = xstrdup(hints->data_addr);
	else if (hints->network[0])
		picked = from_network(hints, err);
	else if (hints->loopback_allowed && !hints->data_addr[0])
		picked = xstrdup("127.0.0.1");
	else
		picked = from_routes(hints);
	if (picked && check_picked(hints, picked, err) < 0)
		return NULL;
	return TAKE(picked);
}

const char *address_public(const struct address_hints *hints, const char *picked)
{
	const char *public = hints->data_addr[0] ? hints->data_addr : hints->dialled;

	if (!is_given(public) || hints->loopback_allowed || strcmp(public, picked) == 0)
		return "";
	if (!hints->data_addr[0] && hints->network[0] && !is_within(public, hints->network))
		return "";
	return public;
}

/* SSH_CONNECTION is "client-address port server-address port". srun provides only its own address.
 */
char *address_reached_by(void)
{
	const char *connection = getenv("SSH_CONNECTION");
	const char *launcher = getenv("SLURM_LAUNCH_NODE_IPADDR");
	char address[64];

	if (connection && sscanf(connection, "%*63s %*u %63s", address) == 1)
		return xstrdup(address);
	return launcher ? address_towards(launcher) : xstrdup("");
}

char *address_interface(const char *address)
{
	size_t count;
	SCOPED_FREE struct interface *all = list_interfaces(&count);

	for (size_t i = 0; i < count; i++)
		if (strcmp(all[i].address, address) == 0)
			return xstrdup(all[i].name);
	return NULL;
}

struct json *address_list(void)
{
	size_t count;
	SCOPED_FREE struct interface *all = list_interfaces(&count);
	struct json *list = json_array_new();

	for (size_t i = 0; i < count; i++) {
		struct json *entry;

		if ((all[i].flags & (IFF_RUNNING | IFF_LOOPBACK)) != IFF_RUNNING ||
		    !is_primary(all, i))
			continue;
		entry = json_add_object(list, NULL);
		json_add_text(entry, "name", all[i].name);
		json_add_text(entry, "address", all[i].address);
		json_add_text(entry, "subnet", all[i].subnet);
	}
	return list;
}

int address_listen(int *out, const struct json *request, struct json *reply, struct error *err)
{
	SCOPED_FREE char *reached = address_reached_by();
	struct address_hints hints = { .data_addr = json_get_text_or(request, "data_addr", ""),
				       .network = json_get_text_or(request, "network", ""),
				       .reached_by = reached,
				       .loopback_allowed =
					       json_get_bool(request, "loopback_allowed", false),
				       .dialled = json_get_text(request, "dialled"),
				       .towards = json_get_text(request, "towards") };
	SCOPED_FREE char *address = address_pick(&hints, err);
	SCOPED_FREE char *interface = address ? address_interface(address) : NULL;
	uint16_t port = 0;

	if (!address ||
	    sock_listen_among(out, address, json_get_text(request, "ports"), &port, err) < 0)
		return -1;
	json_add_text(reply, "address", address);
	json_add_text(reply, "public_address", address_public(&hints, address));
	json_add_text(reply, "interface", interface);
	json_add_count(reply, "port", port);
	return 0;
}
