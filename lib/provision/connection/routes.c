/* Finds the routes between hosts with the service `paths`. The hosts form a ring, in which each
 * dials its neighbours first. */
#include "lib/provision/connection/routes.h"

#include <math.h>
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
#include "lib/links/links.h"
#include "lib/links/links_relay.h"
#include "lib/provision/connection/agent.h"
#include "lib/provision/connection/host_session.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/log.h"

/* Distances in the ring. Among many hosts, the next neighbours suffice to reveal a firewall. */
enum { FEW_HOSTS = 12, DISTANCES_AT_ONCE = 32 };

static const double reply_s = 20;
static const double dial_s = 4;		/* at least three SYNs */
static const double other_dial_s = 1.2; /* two SYNs, on a network that the run can do without */
static const double clearly = 1.5;	/* a network must be this much faster to replace another */

struct route_host {
	struct host_session *session;
	const char *name;
	struct agent agent; /* released after a failure */
	bool has_shell;	    /* the session's waiting shell has started the agent */
	char mark[48];	    /* of the agent alone; see struct host_session */
	bool has_timed_out;
	const struct json *interfaces;
	const char *usual; /* the interface of its default address */
	const char *offer; /* its address in the network under test; NULL: the default one */
};

struct route_search {
	const struct routes *routes;
	struct host_sessions *sessions;
	const char *ports;
	struct route_host *hosts;
	size_t count;
	double deadline; /* for the pending replies */
};

static char *path_key(const char *from, const char *to)
{
	return xasprintf("%s\n%s", from, to);
}

static char *pair_key(const char *a, const char *b)
{
	return strcmp(a, b) < 0 ? path_key(a, b) : path_key(b, a);
}

static const struct json *network_path(const struct route_network *network, const char *from,
				       const char *to)
{
	SCOPED_FREE char *key = path_key(from, to);

	return json_get(network->paths, key);
}

static void network_add_relayed(struct route_network *network, const char *a, const char *b)
{
	SCOPED_FREE char *key = pair_key(a, b);

	if (!network->relayed)
		network->relayed = json_object_new();
	json_add_bool(network->relayed, key, true);
}

static void route_network_release(struct route_network *network)
{
	free(network->name);
	json_free(network->listeners);
	json_free(network->paths);
	json_free(network->relayed);
	*network = (struct route_network){ 0 };
}

static void network_move(struct route_network *to, struct route_network *from)
{
	route_network_release(to);
	*to = *from;
	*from = (struct route_network){ 0 };
}

static void send_request(struct route_search *search, size_t i, const struct json *request)
{
	if (search->hosts[i].agent.child.process.ops)
		agent_send(&search->hosts[i].agent, request);
	search->deadline = clock_now() + reply_s;
}

/* Returns NULL if the agent has failed; the next process on its host will report the cause. */
static struct json *receive_reply(struct route_search *search, size_t i)
{
	struct agent *agent = &search->hosts[i].agent;
	double deadline = fmax(search->deadline, clock_now() + 0.1);
	struct json *reply =
		agent->child.process.ops ? agent_receive(agent, deadline, IGNORE_ERROR) : NULL;

	if (!reply && clock_now() >= deadline)
		search->hosts[i].has_timed_out = true;
	if (!reply)
		agent_release(agent);
	return reply;
}

static void request_listener(struct route_search *search, size_t i)
{
	const struct host *host = search->hosts[i].session->host;
	const char *address = search->hosts[i].offer ? search->hosts[i].offer : host->data_addr;
	size_t index = (size_t)(search->hosts[i].session - search->sessions->entries);
	SCOPED_JSON struct json *request = json_object_new();

	json_add_text(request, "network", host->network);
	json_add_text(request, "data_addr", address);
	json_add_text(request, "ports", host_ports(host, search->ports));
	json_add_text(request, "dialled", addresses_dialled(search->sessions, index));
	json_add_text(request, "towards", addresses_towards(search->sessions, index));
	json_add_bool(request, "loopback_allowed", search->sessions->count == 1);
	json_add_count(request, "hosts", search->count);
	send_request(search, i, request);
}

static void open_listeners(struct route_search *search, struct route_network *network)
{
	network->listeners = json_object_new();
	network->paths = json_object_new();
	for (size_t i = 0; i < search->count; i++)
		request_listener(search, i);
	for (size_t i = 0; i < search->count; i++) {
		struct json *reply = receive_reply(search, i);

		network->is_broken |= !json_get(reply, "token");
		if (reply)
			json_add(network->listeners, search->hosts[i].name, reply);
	}
}

/* Returns NULL unless host i listens. */
static const struct json *listener_of(const struct route_search *search,
				      const struct route_network *network, size_t i)
{
	const struct json *listener = json_get(network->listeners, search->hosts[i].name);

	return json_get(listener, "token") ? listener : NULL;
}

static void add_target(struct json *targets, size_t id, const struct json *listener,
		       const char *key, uint16_t port)
{
	const char *address = json_get_text_or(listener, key, "");
	struct json *target;

	if (!address[0])
		return;
	target = json_add_object(targets, NULL);
	json_add_count(target, "id", id);
	json_add_text(target, "address", address);
	json_add_count(target, "port", port);
	json_copy_member(target, listener, "password");
	json_copy_member(target, listener, "token");
}

/* The dials between all hosts whose distance in the ring is in a range. */
struct route_round {
	size_t nearest, farthest;
	bool measures;
};

static bool is_in_round(const struct route_search *search, struct route_round round, size_t a,
			size_t b)
{
	size_t ahead = (b + search->count - a) % search->count;
	size_t distance = numbers_min(ahead, search->count - ahead);

	return distance >= round.nearest && distance <= round.farthest;
}

static void request_dials(struct route_search *search, const struct route_network *network,
			  struct route_round round, size_t i)
{
	SCOPED_JSON struct json *request = json_object_new();
	struct json *targets = json_add_array(request, "targets");

	for (size_t to = 0; to < search->count; to++) {
		const struct json *listener = listener_of(search, network, to);
		uint16_t port = (uint16_t)json_get_count(listener, "port", 0);

		if (!is_in_round(search, round, i, to))
			continue;
		add_target(targets, to, listener, "address", port);
		add_target(targets, to, listener, "public_address",
			   host_public(search->hosts[to].session->host, "", port).port);
	}
	json_add_count(request, "id", i);
	json_add_real(request, "timeout_s", network->name ? other_dial_s : dial_s);
	json_add_bool(request, "is_thorough", search->routes->is_thorough);
	json_add_bool(request, "measures", round.measures);
	send_request(search, i, request);
}

static bool path_works(const struct json *path)
{
	return path && !json_get(path, "problem");
}

/* Keeps the first address that works, or else an MTU black hole, or else the last failure. */
static void receive_dials(struct route_search *search, struct route_network *network, size_t i)
{
	SCOPED_JSON struct json *reply = receive_reply(search, i);
	const struct json *result;

	for (size_t k = 0; (result = json_at(json_get(reply, "results"), k)); k++) {
		size_t to = json_get_count(result, "id", 0) % search->count;
		SCOPED_FREE char *key = path_key(search->hosts[i].name, search->hosts[to].name);
		const struct json *kept = json_get(network->paths, key);

		if (!path_works(kept) && (path_works(result) || !json_get(kept, "mtu")))
			json_add(network->paths, key, json_clone(result));
	}
}

/* A pair needs only one direction. Congestion can resemble an MTU black hole, so the ranks decide
 * about those. Returns the pair's rate, or 0. */
static double check_pair(struct route_network *network, const char *a, const char *b)
{
	const struct json *there = network_path(network, a, b), *back = network_path(network, b, a);

	if (path_works(there) || path_works(back))
		return fmax(json_get_real(there, "bytes_per_s", 0),
			    json_get_real(back, "bytes_per_s", 0));
	network->is_broken = true;
	if (there && back && !json_get(there, "mtu") && !json_get(back, "mtu"))
		network_add_relayed(network, a, b);
	return 0;
}

/* The rate is the harmonic mean of the pairs, in which slow pairs count most. */
static void run_round(struct route_search *search, struct route_network *network,
		      struct route_round round)
{
	double pairs = 0, byte_s = 0;

	for (size_t i = 0; i < search->count; i++)
		if (listener_of(search, network, i))
			request_dials(search, network, round, i);
	for (size_t i = 0; i < search->count; i++)
		if (listener_of(search, network, i))
			receive_dials(search, network, i);
	for (size_t a = 0; a < search->count; a++)
		for (size_t b = 0; b < a; b++) {
			const char *from = search->hosts[a].name, *to = search->hosts[b].name;

			if (!is_in_round(search, round, a, b))
				continue;
			byte_s += 1 / fmax(check_pair(network, from, to), 1);
			pairs++;
		}
	if (round.measures)
		network->bytes_per_s = pairs / byte_s;
}

/* Tests the pairs from a distance on. A network that the user has not selected is of no use once a
 * pair fails. */
static void test_rest(struct route_search *search, struct route_network *network, size_t nearest)
{
	for (; nearest <= search->count / 2; nearest += DISTANCES_AT_ONCE) {
		struct route_round round = { nearest, nearest + DISTANCES_AT_ONCE - 1, false };

		if (network->name && network->is_broken)
			return;
		run_round(search, network, round);
	}
}

static const struct json *find_interface(const struct route_host *host, const struct json *like,
					 const char *key)
{
	const struct json *interface;

	for (size_t i = 0; (interface = json_at(host->interfaces, i)); i++)
		if (json_has_text(interface, key, json_get_text_or(like, key, "")))
			break;
	return interface;
}

/* Sets each host's `offer` to its address on the interface whose `key` is as in `like`. False if a
 * host has none, if several hosts have one address, or if all use that interface anyway. */
static bool find_offers(struct route_search *search, const struct json *like, const char *key)
{
	bool is_other = false;

	for (size_t i = 0; i < search->count; i++) {
		struct route_host *host = &search->hosts[i];
		const struct json *interface = find_interface(host, like, key);

		host->offer = json_get_text(interface, "address");
		if (!host->offer)
			return false;
		for (size_t k = 0; k < search->count; k++)
			if (k != i && find_interface(&search->hosts[k], interface, "address"))
				return false;
		is_other |= !json_has_text(interface, "name", host->usual);
	}
	return is_other;
}

/* Selects a further network of all hosts by an interface of the first host. Returns its name, which
 * is preferably that of the interface, or NULL. A routed network has no common subnet. */
static const char *select_network(struct route_search *search, size_t number)
{
	const struct json *like = json_at(search->hosts[0].interfaces, number);
	const char *key = "name";
	bool has_subnet = true;

	for (size_t i = 0; i < search->count; i++) {
		const struct json *interface = find_interface(&search->hosts[i], like, "subnet");

		has_subnet &= interface != NULL;
		if (interface != find_interface(&search->hosts[i], like, "name"))
			key = "subnet";
	}
	if (!has_subnet)
		key = "name";
	return find_offers(search, like, key) ? json_get_text(like, key) : NULL;
}

/* True if the hosts have a further network, and the hosts file leaves the choice open. */
static bool has_choice(struct route_search *search, const struct route_network *usual)
{
	for (size_t i = 0; i < search->count; i++) {
		const struct json *listener = listener_of(search, usual, i);
		const struct host *host = search->hosts[i].session->host;

		if (host->network || host->data_addr || host->public_ports)
			return false;
		search->hosts[i].interfaces = json_get(listener, "interfaces");
		search->hosts[i].usual = json_get_text_or(listener, "interface", "");
	}
	for (size_t k = 0; search->count > 1 && k < json_size(search->hosts[0].interfaces); k++)
		if (select_network(search, k))
			return true;
	return false;
}

/* Leaves `best` zeroed unless a network connects all pairs and is clearly faster than `usual`. A
 * run that restarts keeps its network while that works. */
static void find_fastest(struct route_search *search, const struct route_network *usual,
			 struct route_network *best)
{
	const char *former = search->routes->network.name;
	double least = usual->is_broken ? 0 : clearly * usual->bytes_per_s;

	for (size_t k = 0; k < json_size(search->hosts[0].interfaces); k++) {
		SCOPED(route_network_release) struct route_network other = { 0 };
		const char *name = select_network(search, k);

		if (!name || (former && strcmp(name, former) != 0))
			continue;
		other.name = xstrdup(name);
		open_listeners(search, &other);
		run_round(search, &other, (struct route_round){ 1, 1, !former });
		if (other.bytes_per_s < least)
			continue;
		test_rest(search, &other, 2);
		if (other.is_broken)
			continue;
		least = clearly * other.bytes_per_s;
		network_move(best, &other);
	}
}

static void log_choice(const struct routes *routes, const struct route_network *usual,
		       const struct route_network *best)
{
	struct units_text gain =
		usual->is_broken ? units_format("connects all hosts, unlike")
				 : units_format("is about %.0f times as fast as",
						best->bytes_per_s / fmax(usual->bytes_per_s, 1));

	if (routes->has_changed)
		log_warn("network '%s' no longer connects all hosts; using the network of SSH",
			 routes->network.name);
	if (routes->network.name || !best->name)
		return;
	if (routes->is_encrypted)
		log_info("using network '%s', which %s the network of SSH", best->name, gain.text);
	else
		log_info("network '%s' %s the network of SSH; to use it for this job's unencrypted "
			 "traffic, add `network: %s` to the hosts file",
			 best->name, gain.text, best->name);
}

static void search_networks(struct route_search *search, struct routes *routes)
{
	SCOPED(route_network_release) struct route_network usual = { 0 }, best = { 0 };
	bool tests_all = routes->is_thorough || search->count <= FEW_HOSTS;
	bool chooses, measures;
	size_t nearest = 1;

	open_listeners(search, &usual);
	chooses = has_choice(search, &usual);
	measures = chooses && !routes->network.name;
	if (measures || !tests_all)
		run_round(search, &usual, (struct route_round){ 1, nearest++, measures });
	if (tests_all || usual.is_broken)
		test_rest(search, &usual, nearest);
	if (chooses)
		find_fastest(search, &usual, &best);
	if (*search->sessions->stop)
		return;
	routes->has_changed = routes->network.name && !best.name;
	log_choice(routes, &usual, &best);
	network_move(&routes->network, best.name && routes->is_encrypted ? &best : &usual);
}

static void start_agent(void *arg, size_t i)
{
	struct route_host *host = (struct route_host *)arg + i;
	struct process *process = &host->agent.child.process;
	const char *mark = host->session->mark;

	if (process->ops)
		return;
	snprintf(host->mark, sizeof(host->mark), "paths-%.6f-%zu", clock_wall(), i);
	host->session->mark = host->mark;
	host->has_shell = host_session_borrow_shell(host->session, "agent paths", process);
	if (!host->has_shell)
		agent_start(&host->agent, host->session, "paths", IGNORE_ERROR);
	host->session->mark = mark;
}

/* An agent that hangs does not notice that its connection has closed. */
static void kill_hung_agent(void *arg, size_t i)
{
	const struct route_host *host = (struct route_host *)arg + i;
	SCOPED_FREE char *variable = xasprintf("DSTRAIN_RUN=%s", host->mark);

	if (host->has_timed_out && host->session->ssh)
		host_kill(host->session->ssh, variable, "", dial_s, IGNORE_ERROR);
}

/* Waits until the agents have exited, because workers may need their ports. */
static void end_agents(struct route_search *search)
{
	for (size_t i = 0; i < search->count; i++) {
		struct child *child = &search->hosts[i].agent.child;

		buf_add(&child->input, "\n", 1);
		if (child->process.ops)
			child_send(child);
	}
	search->deadline = clock_now() + reply_s;
	for (size_t i = 0; i < search->count; i++) {
		struct route_host *host = &search->hosts[i];
		SCOPED_JSON struct json *prompt = receive_reply(search, i);

		if (prompt && host->has_shell)
			host_session_return_shell(host->session, &host->agent.child.process);
		agent_release(&host->agent);
	}
}

/* A restart may follow the failure of a selected network, or add a host that is not on it. */
static bool needs_search(const struct route_search *search)
{
	const struct route_network *known = &search->routes->network;
	bool restarts = search->sessions->again && search->sessions->binary_only;
	bool has_remote = false;

	for (size_t i = 0; i < search->count; i++)
		has_remote |= !search->hosts[i].session->host->local;
	if (known->listeners && !(known->name && restarts))
		return false;
	return search->routes->is_thorough || (has_remote && search->count > 1);
}

struct routes *routes_new(bool is_encrypted)
{
	struct routes *routes = xcalloc(1, sizeof(*routes));

	routes->is_encrypted = is_encrypted;
	return routes;
}

void routes_find(struct routes *routes, struct host_sessions *sessions, const int *status,
		 const char *ports, size_t width)
{
	SCOPED_FREE struct route_host *hosts = xcalloc(sessions->count, sizeof(*hosts));
	struct route_search search = { routes, sessions, ports, .hosts = hosts };

	for (size_t i = 0; i < sessions->count; i++)
		if (status[i] == 0)
			hosts[search.count++] =
				(struct route_host){ .session = &sessions->entries[i],
						     .name = sessions->entries[i].host->name,
						     .agent.child.stop = sessions->stop };
	routes->has_changed = false;
	if (needs_search(&search)) {
		double began = clock_now();

		addresses_resolve(sessions, width);
		for (size_t i = 0; i < search.count; i++)
			if (hosts[i].session->host->local) /* it ends with the starting thread */
				start_agent(hosts, i);
		fanout_each(search.count, width, start_agent, hosts);
		search_networks(&search, routes);
		end_agents(&search);
		fanout_each(search.count, width, kill_hung_agent, hosts);
		log_debug("found the routes in %.3f s", clock_now() - began);
	}
	for (size_t i = 0; i < search.count; i++) {
		const struct json *listener = listener_of(&search, &routes->network, i);
		bool has_moved = routes->network.name && listener && search.count > 1;

		snprintf(hosts[i].session->network, sizeof(hosts[i].session->network), "%s",
			 has_moved ? json_get_text_or(listener, "interface", "") : "");
	}
}

const struct json *routes_path(const struct routes *routes, const char *from, const char *to)
{
	return network_path(&routes->network, from, to);
}

void routes_add_relayed(struct routes *routes, const char *a, const char *b)
{
	network_add_relayed(&routes->network, a, b);
}

bool routes_are_relayed(const struct routes *routes, const char *a, const char *b)
{
	SCOPED_FREE char *key = routes && routes->network.relayed ? pair_key(a, b) : NULL;

	return key && json_get(routes->network.relayed, key);
}

bool routes_relay_any(const struct routes *routes, const struct links *links)
{
	for (size_t a = 0; a < links->hosts; a++)
		for (size_t b = 0; b < a; b++)
			if (routes_are_relayed(routes, links->names[a], links->names[b]))
				return true;
	return false;
}

const char *routes_network(const struct routes *routes)
{
	return routes && routes->network.name ? routes->network.name : "";
}

void routes_mark_links(const struct routes *routes, struct links *links)
{
	size_t hosts = links->hosts;
	SCOPED_FREE bool *relayed = NULL;

	if (!routes_relay_any(routes, links))
		return;
	relayed = xcalloc(hosts * hosts, sizeof(*relayed));
	for (size_t i = 0; i < hosts * hosts; i++)
		relayed[i] = routes_are_relayed(routes, links->names[i / hosts],
						links->names[i % hosts]);
	links_set_relayed(links, relayed);
}

bool routes_match(const struct routes *routes, const struct links *links, const char *network)
{
	if (!routes || !routes->network.listeners)
		return true;
	for (size_t a = 0; a < links->hosts; a++)
		for (size_t b = 0; b < a; b++)
			if (links_is_relayed(links, a, b) !=
			    routes_are_relayed(routes, links->names[a], links->names[b]))
				return false;
	return network && strcmp(network, routes_network(routes)) == 0;
}

void routes_free(struct routes *routes)
{
	if (routes)
		route_network_release(&routes->network);
	free(routes);
}
