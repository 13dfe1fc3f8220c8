/* Tests the paths between hosts for `dstrain hosts check`: that a connection reaches the right
 * host, and that full-size packets pass in both directions. */
#ifndef DSTRAIN_RUNTIME_AGENT_PATH_CHECK_H
#define DSTRAIN_RUNTIME_AGENT_PATH_CHECK_H

struct error;
struct json;

/* Listens on one of the `ports` of `address` until the process ends. Adds `address`, `port` and
 * `token` to `facts`. */
int path_check_listen(const char *address, const char *ports, struct json *facts,
		      struct error *err);

/*
 * Dials all `targets` at once, objects with the three members above; blocks for up to 10 s. Returns
 * an array with an object for each: `seconds` to connect, or `problem`, with `mtu` if only
 * full-size packets were lost. Caller frees.
 */
struct json *path_check_dial(const struct json *targets);

#endif
