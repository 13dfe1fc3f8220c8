/* A connection to the service `outputs` on one host. */
#include "lib/provision/connection/output_client.h"

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/provision/connection/host_session.h"
#include "lib/ssh/ssh.h"
#include "lib/system/log.h"

#define ASK_S 2.0 /* silence after which the host must prove reachable */

static int check_wait(void *arg, double seconds, struct error *err)
{
	struct output_client *client = arg;
	struct ssh *ssh = client->session->ssh;

	if (client->received)
		*client->received += client->stream.bytes;
	client->stream.bytes = 0;
	if (*client->stop)
		return error_set(err, "interrupted");
	if (ssh && seconds > BLOCK_STALL_S)
		return error_set(err, "no response for %g seconds", BLOCK_STALL_S);
	if (ssh && seconds > ASK_S && !ssh_is_reachable(ssh) && !ssh_is_reachable(ssh))
		return error_set(err, "the host is unreachable");
	return 0;
}

/* Large transfers would delay the heartbeats on the workers' connection. The OpenSSH client is not
 * started again, as it may need the user's security key. */
static int start_agent(struct output_client *client, struct error *err)
{
	char program[] = "/proc/self/exe", command[] = "agent", service[] = "outputs";
	char *argv[] = { program, command, service, NULL };
	const struct host_session *shared = client->session;
	struct host_session session = { shared->host, .binary = shared->binary,
					.outlasts_stop = true };

	if (!shared->ssh)
		return process_start(&client->process, argv, NULL, err);
	if (client->is_bulk && ssh_is_builtin(shared->ssh) &&
	    ssh_connect_unless(&client->own, ssh_host(shared->ssh), client->stop, err) < 0)
		log_debug("%s", err->text);
	session.ssh = client->own ? client->own : shared->ssh;
	return host_session_start(&session, "agent outputs", &client->process, err);
}

int output_client_open(struct output_client *client, struct error *err)
{
	SCOPED_BUF struct buf setup = { 0 };

	if (client->process.ops)
		return 0;
	if (start_agent(client, err) < 0)
		return -1;
	client->stream = (struct output_stream){ client->process.out, client->process.in,
						 check_wait, .arg = client };
	wire_put_text(&setup, client->root);
	wire_put_text(&setup, client->aside);
	wire_put_text(&setup, client->store);
	wire_put_u8(&setup, client->session->ssh != NULL);
	wire_put_u32(&setup, client->number);
	for (size_t i = 0; client->patterns && i < client->patterns->count; i++)
		wire_put_text(&setup, client->patterns->values[i]);
	return output_send(&client->stream, OUTPUT_SETUP, &setup, err);
}

int output_client_call(struct output_client *client, enum output_message verb,
		       const struct output_files *files, struct output_files *reply,
		       struct error *err)
{
	SCOPED(output_files_release) struct output_files none = { 0 };

	if (output_client_open(client, err) < 0 ||
	    output_send_list(&client->stream, files ? files : &none, verb, NULL, err) < 0 ||
	    output_receive_list(&client->stream, reply ? reply : &none, err) < 0)
		return -1;
	if (reply)
		output_files_sort(reply);
	return 0;
}

void output_client_close(struct output_client *client)
{
	output_stream_release(&client->stream);
	process_release(&client->process);
	ssh_close(TAKE(client->own));
}
