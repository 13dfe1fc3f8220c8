/* Logins that work with `ssh HOST`, each tried with it first: dstrain has to follow. */
#include "lib/hosts/hosts_load.h"
#include "tests/support/sshd.h"

#include <pthread.h>

#include "lib/ssh/ssh_session.h"

static char *top; /* of the sources */

static char left[] = "/tmp/dstrain-login-XXXXXX", fresh[] = "/tmp/dstrain-login-XXXXXX";

/* Login by `ssh` with the user's configuration. */
static bool ssh_works(const char *config)
{
	char command[512];

	snprintf(command, sizeof(command),
		 "ssh -F %s -o BatchMode=yes -o LogLevel=ERROR -- node true </dev/null 2>/dev/null",
		 config);
	return system(command) == 0;
}

/* The same configuration, read by dstrain, without any key in a hosts file. `%s` in its lines is
 * the directory of the test. Returns the error, or "". */
static char *expect_same(const char *situation, int port, const char *lines)
{
	char *path = xasprintf("%s/config", directory);
	struct buf text = { 0 };
	struct host host = { 0 };
	struct ssh *ssh = NULL;
	struct error err = { 0 };
	bool works;

	buf_addf(&text, "Host node\n Port %d\n", port);
	for (; *lines; lines++)
		buf_addf(&text, *lines == '~' ? "%s" : "%.1s", *lines == '~' ? directory : lines);
	buf_addf(&text,
		 "\n HostName 127.0.0.1\n UserKnownHostsFile %s/known_hosts\n"
		 " GlobalKnownHostsFile /dev/null\n",
		 directory);
	assert_int_equal(file_write(path, text.data, text.length, &err), 0);
	setenv("DSTRAIN_SSH_CONFIG", path, 1);
	works = ssh_works(path);
	assert_int_equal(host_target(&host, "node", NULL, &err), 0);
	host.connect_timeout_s = 60;
	err.text[0] = '\0';
	if (ssh_connect(&ssh, &host, &err) < 0)
		assert_null(ssh);
	print_message("%-36s ssh: %-4s dstrain: %s\n", situation, works ? "yes" : "no",
		      !ssh	    ? err.text
		      : ssh->master ? "yes, with ssh"
				    : "yes");
	assert_int_equal(ssh != NULL, works);
	if (ssh) {
		expect_output(ssh, "echo in", "in\n");
		err.text[0] = '\0';
	}
	ssh_close(ssh);
	host_release(&host);
	buf_release(&text);
	free(path);
	return xstrdup(err.text);
}

static void succeeds(const char *situation, int port, const char *lines)
{
	char *said = expect_same(situation, port, lines);

	assert_string_equal(said, "");
	free(said);
}

static void fails(const char *situation, int port, const char *lines, const char *reason)
{
	char *said = expect_same(situation, port, lines);

	if (!strstr(said, reason) || !said[0])
		fail_msg("no '%s' in: %s", reason, said);
	free(said);
}

static void know_the_host(int port)
{
	shell("echo \"[127.0.0.1]:%d $(cat host_ed25519.pub)\" > known_hosts", port);
}

static void keys_of_all_kinds_log_in(void **state)
{
	struct process other;
	char lines[256];
	int port;

	(void)state;
	know_the_host(server_port);
	succeeds("Ed25519 key", server_port, " IdentityFile ~/id_ed25519");
	succeeds("RSA key", server_port, " IdentityFile ~/id_rsa");
	fails("key that the server does not know", server_port, " IdentityFile ~/stranger",
	      "stranger: refused");
	shell("ssh-keygen -q -N '' -t ed25519 -f authority; ssh-keygen -q -N '' -t ed25519 -f "
	      "member; "
	      "ssh-keygen -q -s authority -I me -n $(id -un) member.pub; cp member plain; "
	      "mv member-cert.pub certificate");
	snprintf(lines, sizeof(lines), "TrustedUserCAKeys %s/authority.pub", directory);
	port = start_server(&other, lines);
	know_the_host(port);
	succeeds("certificate", port, " IdentityFile ~/member\n CertificateFile ~/certificate");
	shell("cp certificate member-cert.pub");
	succeeds("certificate next to the key", port, " IdentityFile ~/member");
	process_release(&other);

	shell("cc -shared -fPIC -o security_key.so %s/tests/extended/logins/security_key.c "
	      "-lcrypto && "
	      "ssh-keygen -q -N '' -t ed25519-sk -w $PWD/security_key.so -f hardware && "
	      "cat hardware.pub >> authorized",
	      top);
	know_the_host(server_port);
	succeeds("security key", server_port,
		 " IdentityFile ~/hardware\n SecurityKeyProvider ~/security_key.so");
}

static void proxies_lead_to_the_host(void **state)
{
	char lines[PATH_MAX + 256];

	(void)state;
	know_the_host(server_port);
	snprintf(lines, sizeof(lines),
		 " IdentityFile ~/id_ed25519\n ProxyCommand '%s' -i -f ~/sshd.%d", sshd_program,
		 server_port);
	succeeds("proxy command", server_port, lines);
	shell("echo \"127.0.0.1 $(cat host_ed25519.pub)\" >> known_hosts");
	snprintf(lines, sizeof(lines),
		 " ProxyJump gate\nHost gate\n ProxyCommand '%s' -i -f ~/sshd.%d\n"
		 "Host *\n IdentityFile ~/id_ed25519",
		 sshd_program, server_port);
	succeeds("proxy command of a jump host", server_port, lines);
}

static void servers_of_other_times_are_reached(void **state)
{
	struct process other;
	int port = start_server(&other, "MACs hmac-sha2-256-etm@openssh.com\n"
					"Ciphers aes128-ctr");

	(void)state;
	know_the_host(port);
	succeeds("server with newer algorithms only", port, " IdentityFile ~/id_ed25519");
	process_release(&other);
}

static void start_agent(const char *keys)
{
	shell("rm -f agent; ssh-agent -a agent > agent.sh && . ./agent.sh > /dev/null && "
	      "ssh-add -q %s 2>/dev/null",
	      keys);
}

static void end_agent(void)
{
	shell(". ./agent.sh >/dev/null && ssh-agent -k >/dev/null");
}

static void named_keys_of_an_agent_come_first(void **state)
{
	(void)state;
	know_the_host(server_port);
	shell("for i in 1 2 3 4 5 6 7; do ssh-keygen -q -N '' -t ed25519 -f many$i; done; "
	      "cp id_ed25519 moved; mkdir public; cp id_ed25519.pub public/key.pub");
	start_agent("many? id_ed25519");
	succeeds("identity agent", server_port,
		 " IdentityAgent ~/agent\n IdentityFile ~/id_ed25519\n IdentitiesOnly yes");
	setenv("SSH_AUTH_SOCK", "agent", 1);
	succeeds("eight keys in the agent, one named", server_port, " IdentityFile ~/id_ed25519");
	succeeds("key without a public file", server_port,
		 " IdentityFile ~/moved\n IdentitiesOnly yes");
	succeeds("public key whose private half has the agent", server_port,
		 " IdentityFile ~/public/key.pub\n IdentitiesOnly yes");
	fails("eight keys in the agent, none named", server_port, " IdentityFile ~/none",
	      "Too many authentication failures");
	end_agent();
	start_agent("many1");
	fails("no agent", server_port, " IdentityFile ~/none\n IdentityAgent none", "no such file");
	end_agent();
	unsetenv("SSH_AUTH_SOCK");
}

static void fails_alone(const struct host *host, const char *reason)
{
	struct error err;
	struct ssh *ssh;

	assert_int_equal(ssh_connect(&ssh, host, &err), -1);
	if (!strstr(err.text, reason))
		fail_msg("no '%s' in: %s", reason, err.text);
}

static void a_machine_without_ssh_says_so(void **state)
{
	struct host host = make_host("node", server_port);
	char *path = xstrdup(getenv("PATH"));

	(void)state;
	setenv("PATH", directory, 1);
	host.client = HOST_CLIENT_AUTO;
	set_text(&host.bind_address, "127.0.0.1");
	ssh_close(connect_to(&host)); /* without what only ssh can do */
	set_text(&host.identities[0], "%s/stranger", directory);
	fails_alone(&host, "installing the OpenSSH client (ssh) may help");
	set_text(&host.proxy_command, "true");
	fails_alone(&host, "node: a proxy command is configured; this requires the OpenSSH client");
	setenv("PATH", path, 1);
	free(path);
	host_release(&host);
}

static void known_hosts_counts_as_for_ssh(void **state)
{
	struct process other;
	char lines[256];
	int port;

	(void)state;
	know_the_host(server_port);
	shell("ssh-keygen -q -H -f known_hosts >/dev/null 2>&1");
	succeeds("hashed known_hosts", server_port, " IdentityFile ~/id_ed25519");
	shell("echo \"[LocalHost]:%d $(cat host_ed25519.pub)\" > known_hosts", server_port);
	succeeds("names in other letters", server_port,
		 " HostName LOCALHOST\n IdentityFile ~/id_ed25519");
	shell("rm known_hosts");
	succeeds("new host, hashed", server_port,
		 " IdentityFile ~/id_ed25519\n HashKnownHosts yes\n StrictHostKeyChecking "
		 "accept-new");
	shell("rm known_hosts");
	/* the same by libssh2, as ssh was first */
	{
		struct host host = make_host("node", server_port);

		host.host_key_check = HOST_KEY_ACCEPT_NEW;
		host.hash_known_hosts = true;
		ssh_close(connect_to(&host));
		host_release(&host);
	}
	shell("grep -q '^|1|' known_hosts && ssh-keygen -f known_hosts -F '[127.0.0.1]:%d' "
	      ">/dev/null",
	      server_port);
	succeeds("new host, known since", server_port, " IdentityFile ~/id_ed25519");
	fails("revoked host key", server_port,
	      " IdentityFile ~/id_ed25519\n RevokedHostKeys ~/host_ed25519.pub", "revoked");
	shell("mv known_hosts elsewhere");
	fails("host that is not known", server_port, " IdentityFile ~/id_ed25519",
	      "unknown host key");
	succeeds("host that a command knows", server_port,
		 " IdentityFile ~/id_ed25519\n KnownHostsCommand /bin/cat ~/elsewhere");

	shell("ssh-keygen -q -N '' -t ed25519 -f host_authority; "
	      "ssh-keygen -q -s host_authority -h -I it -n 127.0.0.1 host_ed25519.pub; "
	      "echo \"@cert-authority * $(cat host_authority.pub)\" > known_hosts");
	snprintf(lines, sizeof(lines), "HostCertificate %s/host_ed25519-cert.pub", directory);
	port = start_server(&other, lines);
	succeeds("authority for host keys", port, " IdentityFile ~/id_ed25519");
	process_release(&other);
	fails("authority, but no certificate", server_port, " IdentityFile ~/id_ed25519",
	      "verification failed");
}

/* The user has logged in, in a way that takes answers, and shares the connection. */
static void shared_connections_serve(void **state)
{
	(void)state;
	know_the_host(server_port);
	shell("ssh -F none -o UserKnownHostsFile=$PWD/known_hosts -i id_ed25519 -fNM -S "
	      "$PWD/shared "
	      "-p %d 127.0.0.1 2>/dev/null",
	      server_port);
	succeeds("shared connection", server_port, " IdentityFile ~/none\n ControlPath ~/shared");
	shell("ssh -F none -S $PWD/shared -O exit node 2>/dev/null");
	fails("shared connection that has ended", server_port,
	      " IdentityFile ~/none\n ControlPath ~/shared", "none: no such file");
}

/* Directories of killed processes; see ssh_master.c. */
static void directories_left_behind_are_removed(void **state)
{
	(void)state;
	assert_false(file_exists(left));
	assert_true(file_exists(fresh));
	shell("rmdir %s", fresh);
}

struct crowd {
	struct host host;
	struct ssh *ssh;
	struct error err;
};

static void *join_crowd(void *arg)
{
	struct crowd *one = arg;

	if (ssh_connect(&one->ssh, &one->host, &one->err) < 0)
		one->ssh = NULL;
	return NULL;
}

/* Connects all at the same time, to one port after the other. */
static void gather(struct crowd *crowd, int count, const int ports[2], const char *jump)
{
	pthread_t threads[30];

	for (int i = 0; i < count; i++) {
		crowd[i].host = make_host("node", ports[i % 2]);
		if (jump)
			set_text(&crowd[i].host.proxy_jump, "%s", jump);
		assert_int_equal(pthread_create(&threads[i], NULL, join_crowd, &crowd[i]), 0);
	}
	for (int i = 0; i < count; i++)
		pthread_join(threads[i], NULL);
	for (int i = 0; i < count; i++)
		if (!crowd[i].ssh)
			fail_msg("%s", crowd[i].err.text);
}

static void disperse(struct crowd *crowd, int count)
{
	for (int i = 0; i < count; i++) {
		char *port = xasprintf("%u\n", (unsigned)crowd[i].host.port);

		expect_output(crowd[i].ssh, "echo ${SSH_CONNECTION##* }", port);
		ssh_close(crowd[i].ssh);
		host_release(&crowd[i].host);
		free(port);
	}
}

/* The servers have the default limits: MaxStartups 10:30:100 and MaxSessions 10. */
static void many_hosts_start_behind_one_jump_host(void **state)
{
	struct crowd crowd[30];
	struct process inner[2];
	int ports[] = { start_server(&inner[0], ""), start_server(&inner[1], "") };
	char *text = xasprintf("Host gate\n HostName 127.0.0.1\n Port %d\n"
			       " IdentityFile %s/id_ed25519\n StrictHostKeyChecking no\n"
			       " UserKnownHostsFile %s/jumps\n",
			       server_port, directory, directory);
	char *path = xasprintf("%s/config", directory);
	struct error err;

	(void)state;
	assert_int_equal(file_write(path, text, strlen(text), &err), 0);
	setenv("DSTRAIN_SSH_CONFIG", path, 1);
	gather(crowd, 30, ports, "gate");
	/* one connection to the jump host, which stays until the last host needs it no more */
	shell("[ $(ss -Htn state established '( sport = :%d )' | wc -l) = 1 ]", server_port);
	disperse(crowd, 30);
	shell("[ $(ss -Htn state established '( sport = :%d )' | wc -l) = 0 ]", server_port);
	free(path);
	free(text);
	process_release(&inner[0]);
	process_release(&inner[1]);
}

static void servers_that_drop_connections_are_tried_again(void **state)
{
	struct process other;
	int port = start_server(&other, "MaxStartups 2");
	struct crowd crowd[8];

	(void)state;
	for (client = HOST_CLIENT_LIBSSH2; client <= HOST_CLIENT_OPENSSH; client++) {
		gather(crowd, 8, (int[]){ port, port }, NULL);
		disperse(crowd, 8);
	}
	client = HOST_CLIENT_LIBSSH2;
	process_release(&other);
}

static void a_second_factor_is_named(void **state)
{
	struct process other;
	int port = start_server(&other, "AuthenticationMethods publickey,password\n"
					"PasswordAuthentication yes");

	(void)state;
	know_the_host(port);
	fails("key and password", port, " IdentityFile ~/id_ed25519", "accepted a key for user '");
	process_release(&other);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(keys_of_all_kinds_log_in),
		cmocka_unit_test(proxies_lead_to_the_host),
		cmocka_unit_test(servers_of_other_times_are_reached),
		cmocka_unit_test(named_keys_of_an_agent_come_first),
		cmocka_unit_test(a_machine_without_ssh_says_so),
		cmocka_unit_test(known_hosts_counts_as_for_ssh),
		cmocka_unit_test(shared_connections_serve),
		cmocka_unit_test(a_second_factor_is_named),
		cmocka_unit_test(directories_left_behind_are_removed),
		cmocka_unit_test(many_hosts_start_behind_one_jump_host),
		cmocka_unit_test(servers_that_drop_connections_are_tried_again),
	};

	int status;

	top = getcwd(NULL, 0);
	if (!top || !mkdtemp(left) || !mkdtemp(fresh))
		return 1;
	/* young for as long as this may take, also to other processes */
	shell("touch -d '2 minutes ago' %s; touch -d '1 day' %s", left, fresh);
	status = cmocka_run_group_tests(tests, set_up, tear_down);
	free(top);
	return status;
}
