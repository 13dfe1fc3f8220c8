/* Serves a model.script that calls dstrain.init_process_group. */
#include "runtime/script/group_script.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/error.h"
#include "lib/system/file.h"
#include "runtime/script/group.h"
#include "runtime/script/step.h"
#include "runtime/transport/transport.h"

static int share_socket(struct group_service **service, struct link *link, struct net *net,
			const struct group *world, struct error *err)
{
	struct link_message message = { .type = MESSAGE_COLLECTED };
	int pair[2], status;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return error_set(err, "cannot create a socket: %s", strerror(errno));
	status = group_service_start(service, pair[0], net, world, err);
	if (status == 0)
		status = link_send_memory(link, &message, pair[1], err);
	file_close(&pair[1]);
	return status;
}

static int await_leave(struct link *link, struct net *net, struct error *err)
{
	struct link_message message;

	link_pass_stop(link);
	if (link_receive(link, &message, err) < 0) {
		net_check_all(net, err); /* a lost peer is the cause of the script's exception */
		return -1;
	}
	if (message.type != MESSAGE_LEAVE)
		return error_set(err,
				 "unexpected message type %u from the script's process group "
				 "(protocol error)",
				 message.type);
	return 0;
}

int script_serve(struct backend *backend, struct net *net, const struct group *world,
		 bool (*stops)(void *arg), void *arg, struct error *err)
{
	struct link *link = &script_of(backend)->link;
	struct group_service *service = NULL;
	int status;

	link->stops = stops;
	link->stops_arg = arg;
	status = share_socket(&service, link, net, world, err);
	if (status == 0)
		status = await_leave(link, net, err);
	if (status == 0) /* other ranks may still need the store */
		status = coll_barrier(net, world, err);
	group_service_end(service);
	if (status < 0 && (link->stop_sent || (err->kind == ERROR_PEER && stops(arg))))
		return 1; /* other ranks may have left already */
	return status < 0 ? -1 : link_end(link, err);
}
