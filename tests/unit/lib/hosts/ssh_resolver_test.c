/* Settings of hosts as ssh itself prints them: from a program that stands for it, and from the real
 * one. */
#include "lib/hosts/hosts_load.h"
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "lib/system/file.h"
#include "tests/support/scratch.h"

static char *path; /* as it was */

/* Keeps its arguments in a file, and answers from another. */
static const char program[] = "#!/bin/sh\n"
			      "echo \"$*\" >>asked\n"
			      "for name; do :; done\n"
			      "echo \"hostname $name\"\n"
			      "while read -r line; do echo \"$line\"; done <answer\n";

static void load(struct hosts *hosts, const char *spec)
{
	struct problems problems = { 0 };
	struct error err;

	if (hosts_load(hosts, spec, &problems, &err) < 0)
		fail_msg("%s\n%s", err.text, buf_text(&problems.text));
	problems_release(&problems);
}

static void expect_asked(const char *wanted)
{
	struct buf text = { 0 };
	struct error err;

	if (file_exists("asked"))
		assert_int_equal(file_read(&text, "asked", 1 << 20, &err), 0);
	assert_string_equal(buf_text(&text), wanted);
	buf_release(&text);
	remove("asked");
}

static void hosts_of_the_same_lines_are_one_question(void **state)
{
	struct hosts hosts;

	(void)state;
	write_text("answer", "user joe\nport 77\n");
	write_text("config", "Host node*\n  User joe\nHost *\n  Port 77\n");
	load(&hosts, "node[001-200]");
	expect_asked("-T -G -F config -- node001\n");
	assert_int_equal(hosts.count, 200);
	assert_string_equal(hosts.entries[199].address, "node200");
	assert_string_equal(hosts.entries[199].user, "joe");
	assert_int_equal(hosts.entries[199].port, 77);
	hosts_release(&hosts);

	write_text("config", "Host node1\n  User joe\n");
	load(&hosts, "node1,node1,node2,local");
	expect_asked("-T -G -F config -- node1\n");
	assert_string_equal(hosts.entries[0].user, "joe");
	assert_int_equal(hosts.entries[1].port, 22);
	hosts_release(&hosts);

	write_text("config", "# nothing\n");
	load(&hosts, "node[1-9]");
	expect_asked("");
	hosts_release(&hosts);
}

static void each_host_is_a_question_under_conditions(void **state)
{
	struct hosts hosts;

	(void)state;
	write_text("answer", "");
	write_text("config", "Match exec true\n  User joe\n");
	load(&hosts, "n1");
	expect_asked("-T -G -F config -- n1\n");
	hosts_release(&hosts);
	write_text("hosts.yaml", "hosts:\n  n2: {user: ada, port: 7, address: fe80::1%eth0}\n");
	load(&hosts, "hosts.yaml");
	expect_asked("-T -G -F config -l ada -p 7 -o HostName=fe80::1%%eth0 -- n2\n");
	assert_string_equal(hosts.entries[0].address, "fe80::1%eth0");
	hosts_release(&hosts);
	write_text("hosts.yaml", "ssh_config: no\nhosts: [n1, n2]\n");
	load(&hosts, "hosts.yaml");
	expect_asked("");
	hosts_release(&hosts);
}

static void an_answer_fills_in_a_host(void **state)
{
	const struct host *host;
	struct hosts hosts;

	(void)state;
	write_text("config", "Match exec true\n  HostKeyAlgorithms b\n");
	write_text("answer", "addressfamily inet6\nhashknownhosts yes\nidentitiesonly no\n"
			     "stricthostkeychecking accept-new\nidentityagent /agent 1\n"
			     "identityfile /my key\nidentityfile /%h\ncertificatefile /c\n"
			     "globalknownhostsfile /g1 /g 2\nuserknownhostsfile /a b /c\n"
			     "hostkeyalgorithms b\npubkeyacceptedalgorithms default\n"
			     "proxycommand nc %h %p\ncontrolpath /cp\nconnecttimeout none\n");
	load(&hosts, "n1");
	host = &hosts.entries[0];
	assert_int_equal(host->address_family, AF_INET6);
	assert_true(host->hash_known_hosts);
	assert_int_equal(host->host_key_check, HOST_KEY_ACCEPT_NEW);
	assert_string_equal(host->identity_agent, "/agent 1");
	assert_int_equal(host->identity_count, 2);
	assert_string_equal(host->identities[0], "/my key");
	assert_string_equal(host->identities[1], "/n1");
	assert_string_equal(host->certificates[0], "/c");
	assert_string_equal(host->global_known_hosts[1], "/g 2");
	assert_int_equal(host->known_hosts_count, 2);
	assert_string_equal(host->known_hosts[0], "/a b");
	assert_string_equal(host->host_key_algorithms, "b");
	assert_null(host->public_key_algorithms);
	assert_string_equal(host->proxy_command, "nc n1 22");
	assert_string_equal(host->control_path, "/cp");
	assert_true(host->connect_timeout_s == 10);
	hosts_release(&hosts);

	write_text("answer", "identityfile ~/.ssh/id_rsa\nidentityfile ~/.ssh/id_ecdsa\n"
			     "identityfile ~/.ssh/id_ecdsa_sk\nidentityfile ~/.ssh/id_ed25519\n"
			     "identityfile ~/.ssh/id_ed25519_sk\nidentityfile ~/.ssh/id_new\n");
	load(&hosts, "n1");
	assert_int_equal(hosts.entries[0].identity_count, 0);
	hosts_release(&hosts);
	remove("asked");
}

static void ssh_says_itself_what_is_wrong(void **state)
{
	struct problems problems = { 0 };
	struct hosts hosts;
	struct error err;

	(void)state;
	write_text("config", "Match exec true\n  Foo bar\n");
	write_text("bin/ssh", "#!/bin/sh\necho 'config line 2: Bad option: foo\r' >&2\n"
			      "echo 'config: terminating, 1 bad configuration options' >&2\n"
			      "exit 255\n");
	chmod("bin/ssh", 0700);
	write_text("hosts.txt", "n1\nn2\n");
	assert_int_equal(hosts_load(&hosts, "hosts.txt", &problems, &err), -1);
	assert_string_equal(buf_text(&problems.text), "hosts.txt:1:1: SSH configuration for 'n1': "
						      "config line 2: Bad option: foo\n");
	problems_release(&problems);
}

/* The real one has the last word on conditions, tokens and names. */
static void ssh_reads_its_files(void **state)
{
	struct hosts hosts;

	(void)state;
	setenv("PATH", path, 1);
	write_text("config", "Match originalhost web* exec \"test %n = web2\"\n  User two\n"
			     "Host web*\n  HostName %h.lab\n"
			     "Match user two\n  Port 7\n"
			     "Match host *.lab\n  ControlPath /s/%n-%h-%r\n");
	load(&hosts, "web1,web2,other");
	assert_string_equal(hosts.entries[0].address, "web1.lab");
	assert_int_equal(hosts.entries[0].port, 22);
	assert_string_equal(hosts.entries[1].address, "web2.lab");
	assert_string_equal(hosts.entries[1].user, "two");
	assert_int_equal(hosts.entries[1].port, 7);
	assert_string_equal(hosts.entries[1].control_path, "/s/web2-web2.lab-two");
	assert_null(hosts.entries[2].control_path);
	hosts_release(&hosts);

	write_text("config", "Host gate gateway\n  HostName gate\n"
			     "Host web*\n  HostName %h.lab\n  ControlPath /s/%n-%h\n");
	load(&hosts, "gateway,gate,web[1-3]");
	assert_string_equal(hosts.entries[0].address, "gate");
	assert_string_equal(hosts.entries[1].address, "gate");
	assert_string_equal(hosts.entries[4].address, "web3.lab");
	assert_string_equal(hosts.entries[4].control_path, "/s/web3-web3.lab");
	hosts_release(&hosts);

	write_text("hosts.yaml", "hosts:\n  web1: {address: 10.0.0.1}\n  web2:\n");
	load(&hosts, "hosts.yaml");
	assert_string_equal(hosts.entries[0].address, "10.0.0.1");
	assert_string_equal(hosts.entries[0].control_path, "/s/web1-10.0.0.1");
	assert_string_equal(hosts.entries[1].address, "web2.lab");
	hosts_release(&hosts);
}

static int enter(void **state)
{
	char *directory, *bin;

	if (scratch_make(state) < 0 || mkdir("bin", 0700) < 0)
		return -1;
	directory = getcwd(NULL, 0);
	bin = path_join(directory, "bin");
	path = xstrdup(getenv("PATH"));
	setenv("DSTRAIN_SSH_CONFIG", "config", 1);
	write_text("bin/ssh", program);
	chmod("bin/ssh", 0700);
	setenv("PATH", bin, 1);
	free(directory);
	free(bin);
	return 0;
}

static int leave(void **state)
{
	free(path);
	return scratch_remove(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hosts_of_the_same_lines_are_one_question),
		cmocka_unit_test(each_host_is_a_question_under_conditions),
		cmocka_unit_test(an_answer_fills_in_a_host),
		cmocka_unit_test(ssh_says_itself_what_is_wrong),
		cmocka_unit_test(ssh_reads_its_files),
	};

	return cmocka_run_group_tests(tests, enter, leave);
}
