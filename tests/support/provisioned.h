/* Provisions a host with the test's own program, which then has to play `dstrain agent cache`. */
#ifndef DSTRAIN_TESTS_SUPPORT_PROVISIONED_H
#define DSTRAIN_TESTS_SUPPORT_PROVISIONED_H

#include "tests/support/sshd.h"

#include "lib/provision/connection/host_session.h"
#include "lib/provision/provision.h"
#include "runtime/agent/cache_agent.h"

/* Releases `sessions` first; the host's session is then its only entry. */
static inline int provision(struct host_sessions *sessions, struct host *host,
			    const struct provision_files *files, struct error *err)
{
	const struct hosts hosts = { .entries = host, .count = 1 };
	int status = 0;

	host_sessions_release(sessions);
	provision_hosts(sessions, &hosts, files, 1, &status, err);
	return status;
}

/* Call it first in main. */
static inline void play_agent(int argc, char **argv)
{
	if (argc == 3 && strcmp(argv[2], "cache") == 0)
		cache_agent_main();
}

#endif
