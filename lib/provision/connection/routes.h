/* The routes between hosts: the network that they use, and the pairs that need the relay. A command
 * finds them once, for its checks, uploads, measurements and workers. Not thread-safe. */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_ROUTES_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_ROUTES_H

#include <stdbool.h>
#include <stddef.h>

struct host_sessions;
struct json;
struct links;

/* The tests of one network. The replies and results are those of runtime/agent/path_check.h. */
struct route_network {
	char *name;		/* its value for `network:`; NULL: as the hosts file or SSH says */
	struct json *listeners; /* host name to reply; NULL: the routes have not been found */
	struct json *paths;	/* see routes_path */
	struct json *relayed;	/* a member for each pair */
	bool is_broken;		/* a host cannot listen, or a pair has no working connection */
	double bytes_per_s;	/* 0: not measured */
};

struct routes {
	bool is_encrypted; /* in: all traffic is, so it may move to a faster network */
	bool is_thorough;  /* in: test both directions of every pair */
	struct route_network network;
	bool has_changed; /* the latest routes_find has left the selected network */
	bool has_logged_relay;
};

struct routes *routes_new(bool is_encrypted);
/*
 * Finds the routes between the hosts whose `status` is 0, unless they are known, and sets each
 * session's `network`. The hosts must have the binary. `ports` is as for host_ports. Takes a few
 * round trips, a brief measurement if there are several networks, and seconds if packets are
 * dropped. Pairs that were not tested count as direct until their ranks request a relay.
 */
void routes_find(struct routes *routes, struct host_sessions *sessions, const int *status,
		 const char *ports, size_t width);
/* Returns the result of dialling `to` from `from`; NULL if that was not tested. */
const struct json *routes_path(const struct routes *routes, const char *from, const char *to);
void routes_add_relayed(struct routes *routes, const char *a, const char *b);

/* In the remaining functions, `routes` may be NULL. */
bool routes_are_relayed(const struct routes *routes, const char *a, const char *b);
bool routes_relay_any(const struct routes *routes, const struct links *links); /* of its hosts */
const char *routes_network(const struct routes *routes);		       /* its name, or "" */
/* Records the relayed pairs in links that were measured over these routes. */
void routes_mark_links(const struct routes *routes, struct links *links);
/* False if the routes are known, and links that were measured on `network` took other routes. */
bool routes_match(const struct routes *routes, const struct links *links, const char *network);
void routes_free(struct routes *routes);

#endif
