/*
 * Brings the program to the hosts that lack it. It passes down a tree, one level at a time.
 * The receivers cannot run dstrain yet, so they fetch it with `openssl s_client`, and check its
 * digest. That command line shows the key to other users of the host; the key protects nothing but
 * this transfer of the program.
 */
#include "lib/base/scoped.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/provision/upload/upload.h"

#include <string.h>

#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/upload/provision_program.h"
#include "lib/provision/upload/upload_agent.h"
#include "lib/provision/upload/upload_tree.h"
#include "lib/ssh/ssh.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/log.h"

/* Fewer hosts than this do not repay the round trips that serving takes. */
enum { FEWEST_FETCHERS = 2, FETCH_S = 3600 };

/* Neither does an uplink that reaches all hosts in this time. */
static const double serving_s = 1;

/* Variables: p is the path, b its size, d its digest, k the key, peers the addresses. A watchdog
 * ends a connection that delivers nothing in its first three seconds, or later for twenty. */
static const char fetch_script[] =
	"{\n"
	"[ -f \"$p\" ] && [ $(wc -c <\"$p\") -eq $b ] && exit 0\n"
	"umask 077; set -f; t=$p.$$.$n\n"
	"trap 'rm -f \"$t\" \"$t.gz\"' EXIT\n"
	"for a in $peers; do\n"
	"openssl s_client -quiet -tls1_3 -psk $k -psk_identity dstrain -connect $a \\\n"
	"</dev/null >\"$t.gz\" 2>/dev/null & c=$!\n"
	"(end() { kill $s; exit; }; trap end TERM; o=0 q=3\n"
	"while sleep $q & s=$!; wait $s; n=$(wc -c <\"$t.gz\"); [ $n -gt $o ]; do o=$n q=20; done\n"
	"kill $c) </dev/null >/dev/null 2>&1 & w=$!\n"
	"wait $c; kill $w 2>/dev/null\n"
	"gzip -dc <\"$t.gz\" >\"$t\" 2>/dev/null &&\n"
	"case $(openssl dgst -sha256 <\"$t\") in\n"
	"*$d) chmod 700 \"$t\" && mv -f \"$t\" \"$p\" && exit 0 ;;\n"
	"esac\n"
	"done\n"
	"exit 1\n"
	"}\n";

/* The hosts that run one build. */
struct sharing {
	struct upload *upload;
	struct provision_program *program;
	struct upload_agent *agents; /* [count]; without a peer: the host does not serve it */
	struct upload_tree tree;
	size_t depth; /* of the hosts that receive it now */
	_Atomic size_t fetches, failures;
	char key[DIGEST_HEX], digest[DIGEST_HEX];
};

struct sending {
	struct upload *upload;
	size_t host;
};

static void show_sent(void *arg, uint64_t sent, uint64_t bytes)
{
	const struct sending *sending = arg;

	upload_show(sending->upload, sending->host, NULL, sent, bytes);
}

static int send_program(struct sharing *sharing, size_t host, struct error *err)
{
	struct host_session *session = &sharing->upload->sessions[host];
	struct provision_program *program = sharing->program;
	struct sending sending = { sharing->upload, host };
	struct ssh_upload file = { .local_path = program->path,
				   .remote_path = session->binary,
				   .content = program->content.length ? &program->content : NULL,
				   .executable = true,
				   .progress = show_sent,
				   .arg = &sending };

	if (session->has_gzip) {
		file.content = provision_program_packed(program, err);
		file.unpacked = program->bytes;
	}
	if ((session->has_gzip && !file.content) || ssh_upload(session->ssh, &file, err) < 0)
		return -1;
	session->lacks_program = false;
	session->sent += file.content ? file.content->length : program->bytes;
	return 0;
}

static bool fetch_program(struct sharing *sharing, size_t host, const struct upload_agent *source)
{
	struct host_session *session = &sharing->upload->sessions[host];
	const struct json *addresses = json_get(source->peer, "addresses");
	struct ssh_command command = { .timeout_s = FETCH_S, .stop = sharing->upload->stop };
	SCOPED_BUF struct buf script = { 0 }, output = { 0 };

	buf_addf(&script, "p='%s' b=%llu d=%s k=%s n=%zu peers='", session->binary,
		 (unsigned long long)sharing->program->bytes, sharing->digest, sharing->key, host);
	for (size_t i = 0; i < json_size(addresses); i++) {
		const char *address = json_get_text(json_at(addresses, i), "address");
		bool six = strchr(address, ':');

		buf_addf(&script, "%s%s%s:%llu ", six ? "[" : "", address, six ? "]" : "",
			 json_get_count(json_at(addresses, i), "port", 0));
	}
	buf_addf(&script, "'\n%s", fetch_script);
	command.input = &script;
	session->lacks_program = ssh_run(session->ssh, &command, &output, IGNORE_ERROR) < 0;
	sharing->fetches++;
	sharing->failures += session->lacks_program;
	if (session->lacks_program)
		log_debug("%s: cannot fetch the dstrain binary from %s", session->host->name,
			  source->session->host->name);
	else
		upload_show(sharing->upload, host, source->session->host->name,
			    sharing->program->bytes, sharing->program->bytes);
	return !session->lacks_program;
}

static bool runs_it(const struct sharing *sharing, size_t host)
{
	return sharing->upload->status[host] == 0 &&
	       sharing->upload->sessions[host].program == sharing->program;
}

static bool can_fetch(const struct host_session *session)
{
	return session->lacks_program && session->has_gzip && session->has_openssl;
}

/* The routes cannot be tested without the program. If every fetch has failed, the ports are
 * probably closed, and each further attempt would wait for its timeout. */
static bool is_blocked(const struct sharing *sharing)
{
	return sharing->failures > 0 && sharing->failures == sharing->fetches;
}

/* Tries the parent, the grandparent, the root, and then this machine. */
static void provide(struct sharing *sharing, size_t host)
{
	struct upload *upload = sharing->upload;
	const struct host_session *session = &upload->sessions[host];
	const struct upload_node *nodes = sharing->tree.nodes;

	if (!runs_it(sharing, host) || !session->lacks_program)
		return;
	for (size_t from = host, up = 1; (from = nodes[from].parent) < upload->count; up++)
		if ((up <= 2 || nodes[from].depth == 0) && sharing->agents[from].peer &&
		    can_fetch(session) && !is_blocked(sharing) &&
		    fetch_program(sharing, host, &sharing->agents[from]))
			return;
	upload->status[host] = send_program(sharing, host, &upload->errors[host]);
}

static int provide_and_serve(void *arg, size_t host, struct error *err)
{
	struct sharing *sharing = arg;
	struct upload *upload = sharing->upload;
	struct json *request;
	bool is_parent = false;

	if (sharing->tree.nodes[host].depth != sharing->depth)
		return 0;
	provide(sharing, host);
	for (size_t i = 0; i < upload->count; i++)
		is_parent |= sharing->tree.nodes[i].parent == host;
	if (!is_parent || !runs_it(sharing, host) || is_blocked(sharing))
		return 0;
	request = json_object_new();
	json_add_text(request, "key", sharing->key);
	json_add_text(request, "ports", upload_ports(upload, host));
	json_add_bool(request, "program", true);
	sharing->agents[host].session = &upload->sessions[host];
	sharing->agents[host].stop = upload->stop;
	if (upload_agent_open(&sharing->agents[host], request, err) < 0)
		log_debug("%s", err->text);
	return 0;
}

static void finish(void *arg, size_t host)
{
	struct sharing *sharing = arg;

	provide(sharing, host);
	upload_agent_free_port(&sharing->agents[host]);
	upload_agent_release(&sharing->agents[host]);
}

/* Sends the program to the root, if no host has it. Returns false unless serving it pays. */
static bool begin(struct sharing *sharing)
{
	struct upload *upload = sharing->upload;
	size_t fetchers = 0, root = UPLOAD_NONE;
	double began;

	for (size_t i = 0; i < upload->count; i++)
		if (sharing->tree.nodes[i].parent == UPLOAD_USER)
			root = i;
		else
			fetchers += runs_it(sharing, i) && can_fetch(&upload->sessions[i]);
	memcpy(sharing->digest, sharing->program->digest, DIGEST_HEX);
	if (fetchers < (upload->joins ? 1 : FEWEST_FETCHERS) ||
	    upload_key(sharing->key, IGNORE_ERROR) < 0 ||
	    (!sharing->program->content.length &&
	     digest_file(sharing->digest, sharing->program->path, IGNORE_ERROR) < 0))
		return false;
	if (root == UPLOAD_NONE)
		return true;
	provision_program_packed(sharing->program, IGNORE_ERROR);
	began = clock_now();
	provide(sharing, root);
	return (clock_now() - began) * (double)(fetchers + 1) >= serving_s;
}

static bool is_needed(const struct sharing *sharing)
{
	for (size_t i = 0; i < sharing->upload->count; i++)
		if (runs_it(sharing, i) && sharing->upload->sessions[i].lacks_program)
			return true;
	return false;
}

void upload_program(struct upload *upload)
{
	const struct provision_programs *programs = upload->files->programs;
	SCOPED_FREE struct upload_agent *agents = xcalloc(upload->count, sizeof(*agents));

	for (size_t k = 0; programs && k < programs->count; k++) {
		struct sharing sharing = { upload, &programs->entries[k], .agents = agents };
		struct upload_tree *tree = &sharing.tree;

		if (!is_needed(&sharing))
			continue;
		upload_tree_init(tree, upload->sessions, upload->count, upload_links(upload));
		tree->is_shallow = true;
		for (size_t i = 0; i < upload->count; i++)
			if (runs_it(&sharing, i))
				tree->nodes[i].role = upload->sessions[i].lacks_program
							      ? UPLOAD_NEEDS
							      : UPLOAD_HAS;
		upload_tree_build(tree);
		for (bool serves = begin(&sharing);
		     serves && is_needed(&sharing) && !is_blocked(&sharing); sharing.depth++)
			fanout_all(upload->count, upload->width, provide_and_serve, &sharing, NULL,
				   IGNORE_ERROR);
		fanout_each(upload->count, upload->width, finish, &sharing);
		upload_tree_release(tree);
	}
}
