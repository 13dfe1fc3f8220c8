/* Runs the Python modules in lib/provision/environment, on this machine or on a host. */
#ifndef DSTRAIN_LIB_PROVISION_ENVIRONMENT_ENVIRONMENT_CALL_H
#define DSTRAIN_LIB_PROVISION_ENVIRONMENT_ENVIRONMENT_CALL_H

struct error;
struct host_session;
struct json;

/*
 * Passes `request` to host.py on the session's host or, without a session, to home.py on this
 * machine. Logs their progress, and blocks until they end or *stop is nonzero. Frees the request.
 * Returns the reply, which the caller frees, or NULL. May be called from any thread.
 */
struct json *environment_call(struct host_session *session, struct json *request,
			      const volatile int *stop, struct error *err);

#endif
