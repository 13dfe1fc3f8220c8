/*
 * Brings the program to the hosts that lack it. One host gets it from this machine and serves it.
 * The others cannot run dstrain yet, so they fetch it with `openssl s_client`, and check its
 * digest. That command line shows the key to other users of the host; the key protects nothing but
 * this transfer of the program.
 */
#include "lib/base/scoped.h"
#include "lib/provision/upload/provision_files.h"
#include "lib/provision/upload/upload.h"

#include <string.h>

#include "lib/base/json.h"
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
 * ends a connection that delivers nothing for three seconds. */
static const char fetch_script[] =
	"{\n"
	"[ -f \"$p\" ] && [ $(wc -c <\"$p\") -eq $b ] && exit 0\n"
	"umask 077; set -f; t=$p.$$.$n\n"
	"trap 'rm -f \"$t\" \"$t.gz\"' EXIT\n"
	"for a in $peers; do\n"
	"openssl s_client -quiet -tls1_3 -psk $k -psk_identity dstrain -connect $a \\\n"
	"</dev/null >\"$t.gz\" 2>/dev/null & c=$!\n"
	"(end() { kill $s; exit; }; trap end TERM; o=0\n"
	"while sleep 3 & s=$!; wait $s; n=$(wc -c <\"$t.gz\"); [ $n -gt $o ]; do o=$n; done\n"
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
	struct upload_agent seed; /* without a peer: no host serves it */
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
	int status = -1;

	if (session->has_gzip) {
		file.content = provision_program_packed(program, err);
		file.unpacked = program->bytes;
	}
	if (file.content || !session->has_gzip)
		status = ssh_upload(session->ssh, &file, err);
	if (status == 0) {
		session->lacks_program = false;
		session->sent += file.content ? file.content->length : program->bytes;
	}
	return status;
}

static bool fetch_program(struct sharing *sharing, size_t host)
{
	struct host_session *session = &sharing->upload->sessions[host];
	const struct json *addresses = json_get(sharing->seed.peer, "addresses");
	struct ssh_command command = { .timeout_s = FETCH_S, .stop = sharing->upload->stop };
	SCOPED_BUF struct buf script = { 0 }, output = { 0 };
	struct error err;

	buf_addf(&script, "p='%s' b=%llu d=%s k=%s n=%zu peers='", session->binary,
		 (unsigned long long)sharing->program->bytes, sharing->digest, sharing->key, host);
	for (size_t i = 0; i < json_size(addresses); i++) {
		const char *address = json_get_text(json_at(addresses, i), "address");
		bool six = strchr(address, ':');

		buf_addf(&script, "%s%s%s:%llu ", six ? "[" : "", address, six ? "]" : "",
			 json_get_count(json_at(addresses, i), "port", 0));
	}
	buf_addf(&script, "'\n%s", fetch_script);
	command.input = script.data;
	command.input_length = script.length;
	session->lacks_program = ssh_run(session->ssh, &command, &output, &err) < 0;
	if (session->lacks_program)
		log_debug("%s: cannot fetch the dstrain binary from %s", session->host->name,
			  sharing->seed.session->host->name);
	else
		upload_show(sharing->upload, host, sharing->seed.session->host->name,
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

static int provide(void *arg, size_t host, struct error *err)
{
	struct sharing *sharing = arg;
	struct upload *upload = sharing->upload;
	const struct host_session *session = &upload->sessions[host];

	(void)err;
	if (runs_it(sharing, host) && session->lacks_program &&
	    !(sharing->seed.peer && can_fetch(session) && fetch_program(sharing, host)))
		upload->status[host] = send_program(sharing, host, &upload->errors[host]);
	return 0;
}

/* The seed is the source or root of the tree that a data file would take. */
static size_t choose_seed(const struct sharing *sharing)
{
	const struct upload *upload = sharing->upload;
	struct upload_tree tree;
	size_t seed = 0;

	upload_tree_init(&tree, upload->sessions, upload->count, upload_links(upload));
	for (size_t i = 0; i < upload->count; i++)
		if (runs_it(sharing, i))
			tree.nodes[i].role =
				upload->sessions[i].lacks_program ? UPLOAD_NEEDS : UPLOAD_HAS;
	upload_tree_build(&tree);
	while (tree.nodes[seed].role != UPLOAD_NEEDS)
		seed++;
	while (tree.nodes[seed].parent < upload->count)
		seed = tree.nodes[seed].parent;
	upload_tree_release(&tree);
	return seed;
}

/* Returns the seconds that the transfer took. */
static double send_first(struct sharing *sharing, size_t seed)
{
	double began;

	provision_program_packed(sharing->program, IGNORE_ERROR);
	began = clock_now();
	provide(sharing, seed, IGNORE_ERROR);
	return clock_now() - began;
}

static void open_seed(struct sharing *sharing)
{
	struct upload *upload = sharing->upload;
	size_t fetchers = 0, fewest = upload->joins ? 1 : FEWEST_FETCHERS, seed;
	struct json *request;
	struct error err;

	for (size_t i = 0; i < upload->count; i++)
		fetchers += runs_it(sharing, i) && can_fetch(&upload->sessions[i]);
	if (fetchers < fewest)
		return;
	seed = choose_seed(sharing);
	if (fetchers - can_fetch(&upload->sessions[seed]) < fewest)
		return;
	if (upload->sessions[seed].lacks_program &&
	    send_first(sharing, seed) * (double)fetchers < serving_s)
		return;
	memcpy(sharing->digest, sharing->program->digest, DIGEST_HEX);
	if (upload->status[seed] < 0 || upload_key(sharing->key, &err) < 0 ||
	    (!sharing->program->content.length &&
	     digest_file(sharing->digest, sharing->program->path, &err) < 0))
		return;
	request = json_object_new();
	json_add_text(request, "key", sharing->key);
	json_add_text(request, "ports", upload_ports(upload, seed));
	json_add_bool(request, "program", true);
	sharing->seed.session = &upload->sessions[seed];
	if (upload_agent_open(&sharing->seed, request, &err) < 0)
		log_debug("%s", err.text);
}

void upload_program(struct upload *upload)
{
	const struct provision_programs *programs = upload->files->programs;

	for (size_t k = 0; programs && k < programs->count; k++) {
		struct sharing sharing = { .upload = upload,
					   .program = &programs->entries[k],
					   .seed = { .stop = upload->stop } };
		bool needed = false;

		for (size_t i = 0; i < upload->count; i++)
			needed |= runs_it(&sharing, i) && upload->sessions[i].lacks_program;
		if (!needed)
			continue;
		open_seed(&sharing);
		fanout_all(upload->count, upload->width, provide, &sharing, NULL, IGNORE_ERROR);
		upload_agent_free_port(&sharing.seed);
		upload_agent_release(&sharing.seed);
	}
}
