/*
 * The service `paths`, for routes_find. It tests that a connection reaches the right host, that
 * full-size packets pass in both directions, and how fast they do.
 *
 * A request with the members of struct address_hints, `ports` and the number of `hosts` opens a
 * listener. The reply has a `problem`, or `address`, `public_address`, `port`, `interface`, the
 * `interfaces` of address_list, and two random strings: a peer must present the `password`, and
 * then receives the `token`.
 *
 * A request with this host's `id`, `timeout_s` and `targets` dials all those at once. Each has an
 * `id`, `address`, `port`, `password` and `token`. Unless the request `is_thorough`, a dial ends
 * once the two hosts have any other connection. The reply has `results`, each with the `seconds` to
 * connect, `bytes_per_s` if the request `measures`, or a `problem`, with `mtu` if only full-size
 * packets were lost.
 *
 * An empty line ends the service.
 */
#ifndef DSTRAIN_RUNTIME_AGENT_PATH_CHECK_H
#define DSTRAIN_RUNTIME_AGENT_PATH_CHECK_H

int path_check_main(void);

#endif
