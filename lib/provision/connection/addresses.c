/* Resolves the addresses at which SSH reaches the hosts, as hints for the workers. */
#include "lib/provision/connection/addresses.h"

#include "lib/base/error.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/ssh/ssh.h"
#include "lib/system/fanout.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"

static int addresses_resolve_one(void *arg, size_t i, struct error *err)
{
	struct host_session *session = &((struct host_sessions *)arg)->entries[i];

	(void)err;
	if (session->ssh && !session->address)
		session->address = ssh_server_address(session->ssh);
	return 0;
}

void addresses_resolve(struct host_sessions *sessions, size_t width)
{
	struct error ignored; /* only an interruption */

	if (sessions->count > 1)
		fanout_all(sessions->count, width, addresses_resolve_one, sessions, stop_flag(),
			   &ignored);
}

const char *addresses_dialled(const struct host_sessions *sessions, size_t i)
{
	const char *address = sessions->entries[i].address;

	return address && !sock_is_loopback(address) ? address : ""; /* else a tunnel */
}

const char *addresses_towards(const struct host_sessions *sessions, size_t i)
{
	for (size_t k = 0; sessions->entries[i].host->local && k < sessions->count; k++)
		if (addresses_dialled(sessions, k)[0])
			return addresses_dialled(sessions, k);
	return "";
}
