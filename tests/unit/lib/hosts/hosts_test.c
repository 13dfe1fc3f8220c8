/* Hosts from YAML, MPI files and inline forms; every mistake with its place; printing loads back.
 */
#include "lib/hosts/hosts_load.h"
#include "tests/support/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "lib/system/file.h"
#include "tests/support/scratch.h"

struct outcome {
	struct hosts hosts;
	struct problems problems;
	struct error err;
	int status;
};

static void load(struct outcome *o, const char *spec)
{
	*o = (struct outcome){ 0 };
	o->status = hosts_load(&o->hosts, spec, &o->problems, &o->err);
	if (o->status == 0)
		assert_string_equal(buf_text(&o->problems.text), "");
}

static void load_text(struct outcome *o, const char *name, const char *text)
{
	write_text(name, text);
	load(o, name);
}

static const struct host *must(const struct outcome *o, size_t count)
{
	if (o->status < 0)
		fail_msg("%s\n%s", o->err.text, buf_text(&o->problems.text));
	assert_int_equal(o->hosts.count, count);
	return o->hosts.entries;
}

static void outcome_release(struct outcome *o)
{
	hosts_release(&o->hosts);
	problems_release(&o->problems);
}

static void expect(const char *text, const char *problems)
{
	struct outcome o;

	load_text(&o, "bad.yaml", text);
	assert_int_equal(o.status, -1);
	assert_string_equal(buf_text(&o.problems.text), problems);
	assert_non_null(strstr(o.err.text, "'bad.yaml' has"));
	outcome_release(&o);
}

static void expect_error(const char *spec, const char *text)
{
	struct outcome o;

	load(&o, spec);
	assert_int_equal(o.status, -1);
	assert_string_equal(o.err.text, text);
	outcome_release(&o);
}

static void local_is_this_machine(void **state)
{
	struct outcome o;

	(void)state;
	load(&o, "Local:3");
	assert_true(must(&o, 1)->local);
	assert_int_equal(hosts_slots(&o.hosts), 3);
	outcome_release(&o);
	load(&o, "local");
	assert_true(must(&o, 1)->local);
	assert_int_equal(hosts_slots(&o.hosts), 1);
	outcome_release(&o);
}

static void the_inline_form_gives_names_users_and_slots(void **state)
{
	const struct host *host;
	struct outcome o;

	(void)state;
	load(&o, "a:4,joe@b:2,c[09-10]");
	host = must(&o, 4);
	assert_string_equal(host[0].name, "a");
	assert_string_equal(host[0].address, "a");
	assert_int_equal(host[0].port, 22);
	assert_int_equal(host[0].slots, 4);
	assert_false(host[0].local);
	assert_string_equal(host[1].user, "joe");
	assert_string_equal(host[1].name, "b");
	assert_string_equal(host[2].name, "c09");
	assert_string_equal(host[3].name, "c10");
	assert_int_equal(hosts_slots(&o.hosts), 8);
	assert_false(host[0].one_slot);
	assert_true(host[2].one_slot);
	outcome_release(&o);
}

/* As "name:slots name:slots". */
static void expect_hosts(const char *spec, const char *expected)
{
	struct buf found = { 0 };
	struct outcome o;

	load(&o, spec);
	assert_int_equal(o.status, 0);
	for (size_t i = 0; i < o.hosts.count; i++)
		buf_addf(&found, "%s%s:%zu", i ? " " : "", o.hosts.entries[i].name,
			 o.hosts.entries[i].slots);
	assert_string_equal(buf_text(&found), expected);
	buf_release(&found);
	outcome_release(&o);
}

static void lists_of_batch_systems_are_read(void **state)
{
	(void)state;
	expect_hosts("node[01-03,07]", "node01:1 node02:1 node03:1 node07:1");
	expect_hosts("r[1-2]n[1,3]:2,login", "r1n1:2 r1n3:2 r2n1:2 r2n3:2 login:1");
	expect_hosts("n1:2, n2:2", "n1:2 n2:2");
	expect_hosts(" n1 ,n2\n", "n1:1 n2:1");
	expect_hosts("a,a,b:3,a:2", "a:4 b:3");
	expect_hosts("[2001:db8::5]:2,joe@[::1]", "2001:db8::5:2 ::1:1");
	write_text("pbs.txt", "n1\nn1\nn2\nn1\nn2\n");
	expect_hosts("pbs.txt", "n1:3 n2:2");
	write_text("mpi.txt", "n1 SLOTS=2 MAX-SLOTS=4\nn2 slots = 3  max_slots = 4\nn3 cpu=2\nn1 "
			      "slots=1\n");
	expect_hosts("mpi.txt", "n1:3 n2:3 n3:2");
	write_text("mpich.txt", "# MPICH\r\n\r\nn1:4\r\njoe@n[2-3]:2 # two\r\n[::1]:3\r\nn1:1\r\n");
	expect_hosts("mpich.txt", "n1:5 n2:2 n3:2 ::1:3");
}

static void editors_may_put_a_mark_in_front(void **state)
{
	(void)state;
	write_text("marked.txt", "\xef\xbb\xbfnode01 slots=2\r\n");
	expect_hosts("marked.txt", "node01:2");
	write_text("marked.yaml", "\xef\xbb\xbfuser: ada\r\nhosts:\r\n  node01:\r\n");
	expect_hosts("marked.yaml", "node01:1");
}

static void inline_mistakes_are_said(void **state)
{
	(void)state;
	expect_error("a:x", "hosts 'a:x': slots: 'x' is not a whole number");
	expect_error("a:0", "hosts 'a:0': slots: '0' is out of range; expected 1 to 4096");
	expect_error("a,,b", "hosts 'a,,b': invalid host name ''");
	expect_error("a,b@a", "hosts 'a,b@a': duplicate host 'a'");
	expect_error("a:4096,a", "hosts 'a:4096,a': 'a' has more than 4096 slots");
	expect_error("2001:db8::5",
		     "hosts '2001:db8::5': '2001:db8::5' is ambiguous: the part after the last "
		     "colon could be "
		     "part of an IPv6 address or the slots; write [ADDRESS] or [ADDRESS]:SLOTS");
	expect_error(
		"n[1,x]",
		"hosts 'n[1,x]': invalid host range in 'n[1,x]'; expected a range such as [01-08]");
	expect_error(
		"n[1-9",
		"hosts 'n[1-9': invalid host range in 'n[1-9'; expected a range such as [01-08]");
	expect_error("n[0-9999][0-9999]",
		     "hosts 'n[0-9999][0-9999]': too many hosts; the limit is 65535");
	expect_error("local:x", "hosts 'local:x': slots: 'x' is not a whole number");
	expect_error("$(id)", "hosts '$(id)': invalid host name '$(id)'");
	expect_error("-oX", "hosts '-oX': invalid host name '-oX'");
	expect_error("", "hosts '': invalid host name ''");
	expect_error(
		"n[3-1]",
		"hosts 'n[3-1]': the host range in 'n[3-1]' is empty or has more than 10000 hosts");
	expect_error(
		"n[a]",
		"hosts 'n[a]': invalid host range in 'n[a]'; expected a range such as [01-08]");
}

static void a_missing_file_is_never_a_host(void **state)
{
	(void)state;
	expect_error("nowhere.yaml", "cannot open 'nowhere.yaml': No such file or directory");
	expect_error("./aa", "cannot open './aa': No such file or directory");
	expect_error("hostfile", "cannot open 'hostfile': No such file or directory");
	expect_error(".", "cannot read '.': Is a directory");
}

static void yaml_hosts_take_defaults_from_file_and_group(void **state)
{
	const struct host *host;
	struct outcome o;

	(void)state;
	load_text(&o, "good.yaml",
		  "user: train\n"
		  "port: 2222\n"
		  "env: {A: one, B: two}\n"
		  "identity: [/k1, /k2]\n"
		  "hosts:\n"
		  "  aa:\n"
		  "  b.example.com: {slots: 4, port: 22, env: {B: 'x y'}}\n"
		  "groups:\n"
		  "  rack1:\n"
		  "    network: 10.0.0.0/24\n"
		  "    slots: 2\n"
		  "    hosts:\n"
		  "      node[01-02]: {address: '10.0.0.[11-12]'}\n"
		  "      cc: {user: root, group: other, host_key_check: accept-new}\n");
	host = must(&o, 5);
	assert_string_equal(host[0].name, "aa");
	assert_string_equal(host[0].user, "train");
	assert_int_equal(host[0].port, 2222);
	assert_int_equal(host[0].env_count, 2);
	assert_int_equal(host[0].identity_count, 2);
	assert_string_equal(host[0].identities[1], "/k2");
	assert_true(host[0].connect_timeout_s == 10);
	assert_string_equal(host[1].address, "b.example.com");
	assert_int_equal(host[1].port, 22);
	assert_string_equal(host[1].env[0], "B=x y");
	assert_string_equal(host[1].env[1], "A=one");
	assert_string_equal(host[2].name, "node01");
	assert_string_equal(host[2].address, "10.0.0.11");
	assert_string_equal(host[3].address, "10.0.0.12");
	assert_string_equal(host[3].group, "rack1");
	assert_int_equal(host[3].slots, 2);
	assert_string_equal(host[3].network, "10.0.0.0/24");
	assert_string_equal(host[4].group, "other");
	assert_string_equal(host[4].user, "root");
	assert_int_equal(host[4].host_key_check, HOST_KEY_ACCEPT_NEW);
	assert_int_equal(hosts_slots(&o.hosts), 1 + 4 + 2 * 3);
	outcome_release(&o);
}

static void yaml_hosts_may_be_a_list(void **state)
{
	struct outcome o;
	const struct host *host;

	(void)state;
	load_text(&o, "list.yaml", "hosts:\n  - aa\n  - {name: b.c, slots: 2}\n  - node[1-2]\n");
	host = must(&o, 4);
	assert_string_equal(host[0].name, "aa");
	assert_string_equal(host[1].name, "b.c");
	assert_int_equal(host[1].slots, 2);
	assert_string_equal(host[3].name, "node2");
	outcome_release(&o);
	load_text(&o, "list.yaml", "user: x\nhosts: [aa, bb]\n");
	host = must(&o, 2);
	assert_string_equal(host[1].name, "bb");
	assert_string_equal(host[1].user, "x");
	outcome_release(&o);
}

static void localhost_in_a_file_is_reached_by_ssh(void **state)
{
	struct outcome o;

	(void)state;
	load_text(&o, "l.yaml", "hosts:\n  localhost:\n  local: {}\n  here: {local: yes}\n");
	must(&o, 3);
	assert_false(o.hosts.entries[0].local);
	assert_false(o.hosts.entries[1].local);
	assert_true(o.hosts.entries[2].local);
	outcome_release(&o);
}

static void yaml_mistakes_come_all_at_once_with_places(void **state)
{
	(void)state;
	expect("hosts:\n  aa: {slot: 2}\n  bb: {port: 70000, user: x}\n",
	       "bad.yaml:2:8: unknown key 'slot'; did you mean 'slots'?\n"
	       "bad.yaml:3:14: port: '70000' is out of range; expected 1 to 65535\n");
	expect("usr: x\nhosts: {aa: {}, bb: {}}\n",
	       "bad.yaml:1:1: unknown key 'usr'; did you mean 'user'?\n");
	expect("hosts:\n  aa: {slots: 0}\n  node[1-3]: {network: 10.0.0.0}\n",
	       "bad.yaml:2:15: slots: '0' is out of range; expected 1 to 4096\n"
	       "bad.yaml:3:24: network: '10.0.0.0' is not a valid subnet; use CIDR notation, such "
	       "as 10.0.0.0/24, or the name of an interface\n");
	expect("hosts:\n  aa: {ports: 9-8, network: ib0}\n  bb: {ports: 8-9, slots: 3}\n",
	       "bad.yaml:2:15: ports: '9-8' is not a port or a range such as 40000-40100\n"
	       "bad.yaml:3:15: ports: '8-9' must include a port for each slot\n");
	expect("hosts:\n  aa: {env: {A: \"$(reboot)\", B: ok}}\n",
	       "bad.yaml:2:17: env: the value of 'A' must not contain quotes, $, `, !, \\ or "
	       "newlines\n");
	expect("hosts:\n  aa: {host_key_check: maybe, data_addr: eth0, env: {1A: x}}\n",
	       "bad.yaml:2:24: host_key_check: unknown value 'maybe'; expected one of strict, "
	       "accept-new, "
	       "no\n"
	       "bad.yaml:2:54: env: invalid entry '1A'; expected NAME: VALUE\n"
	       "bad.yaml:2:42: data_addr: 'eth0' is not an IP address\n");
	expect("python: venv/bin/python\n"
	       "hosts:\n  aa: {gpus: 2}\n  bb: {gpus: [1, 0, 1], python: /opt/$V/python}\n",
	       "bad.yaml:1:9: python: 'venv/bin/python' must be a command name such as python3, or "
	       "a path that starts with / or ~/ and has no special characters\n"
	       "bad.yaml:3:14: gpus: expected a list of GPU indices, such as [0, 1]\n"
	       "bad.yaml:4:33: python: '/opt/$V/python' must be a command name such as python3, or "
	       "a path that starts with / or ~/ and has no special characters\n"
	       "bad.yaml:4:14: gpus: GPU 1 is listed twice\n");
	expect("hosts: {aa: {host_key: AAAA}}\n",
	       "bad.yaml:1:24: host_key: 'AAAA' is not a valid host key; use 'TYPE BASE64' as in "
	       "known_hosts, or "
	       "'SHA256:...'\n");
	expect("hosts: {aa: 4}\n", "bad.yaml:1:13: host 'aa' must be followed by indented "
				   "settings, such as 'slots: 4'\n");
	expect("hosts: {aa: {}, 'node[1-2]': {address: '10.0.0.[1-3]'}}\n",
	       "bad.yaml:1:17: '10.0.0.[1-3]' expands to 3 values, but the entry has 2 hosts\n");
	expect("hosts: {aa: }\ngroups: {g: {hosts: {aa: }}, h: {}}\n",
	       "bad.yaml:2:22: duplicate host 'aa'\nbad.yaml:2:30: group 'h' has no 'hosts:' "
	       "section\n");
	expect("hosts:\n  aa:\n  aa:\n",
	       "bad.yaml:3:3: duplicate key 'aa'; first defined on line 2\n");
}

static void a_file_without_hosts_is_refused(void **state)
{
	(void)state;
	expect("user: x\n", "bad.yaml: missing 'hosts:' section; add 'hosts:' followed by one "
			    "indented 'NAME:' line per host\n");
	expect("hosts: {}\n", "bad.yaml: the file lists no hosts\n");
	expect("user: x\nhosts: a\n", "bad.yaml:2:8: 'hosts' must list one host per indented line, "
				      "each written as 'NAME:'\n");
	expect("", "bad.yaml: the file lists no hosts\n");
	expect("# nothing\n", "bad.yaml: the file lists no hosts\n");
	expect("\tuser: x\n", "bad.yaml:1:1: indented with a tab; use spaces\n");
}

static void mpi_files_are_read(void **state)
{
	struct outcome o;
	const struct host *host;

	(void)state;
	load_text(&o, "mpi.txt",
		  "# two hosts\n\naa slots=2 max_slots=4   # fast\n\n"
		  "joe@bb port=2222 identity=/k\r\n node[1-2] slots=3\n");
	host = must(&o, 4);
	assert_string_equal(host[0].name, "aa");
	assert_int_equal(host[0].slots, 2);
	assert_string_equal(host[1].user, "joe");
	assert_int_equal(host[1].port, 2222);
	assert_int_equal(host[1].slots, 1);
	assert_string_equal(host[1].identities[0], "/k");
	assert_string_equal(host[3].name, "node2");
	assert_int_equal(host[3].slots, 3);
	outcome_release(&o);
}

static void mpi_mistakes_come_all_at_once_with_places(void **state)
{
	struct outcome o;

	(void)state;
	load_text(&o, "bad.txt", "aa:2222\nbb slot=2\ncc slots\naa slots=1\naa slots=x slots=2\n");
	assert_int_equal(o.status, -1);
	assert_string_equal(
		buf_text(&o.problems.text),
		"bad.txt:1:1: 'aa:2222' is ambiguous: the number could be a slot count or a port; "
		"write 'aa slots=2222' or "
		"'aa port=2222'\n"
		"bad.txt:2:4: unknown key 'slot'; did you mean 'slots'?\n"
		"bad.txt:3:4: invalid setting 'slots'; expected KEY=VALUE, such as slots=2\n"
		"bad.txt:5:12: duplicate key 'slots'\n"
		"bad.txt:5:4: slots: 'x' is not a whole number\n");
	assert_string_equal(o.err.text, "'bad.txt' has 5 problems");
	outcome_release(&o);
}

static void a_list_item_has_several_forms(void **state)
{
	struct outcome o;
	const struct host *h;

	(void)state;
	load_text(&o, "h.yaml",
		  "hosts:\n- root@ant:2222\n- bee:4\n- host: cow\n- dog: {slots: 3}\n"
		  "- {name: 'elk:1', address: elk}\n- '2001:db8::5'\n");
	h = must(&o, 6);
	assert_string_equal(h[0].user, "root");
	assert_string_equal(h[0].address, "ant");
	assert_int_equal(h[0].port, 2222);
	assert_int_equal(h[0].slots, 1);
	assert_string_equal(h[1].address, "bee");
	assert_int_equal(h[1].slots, 4);
	assert_string_equal(h[2].name, "cow");
	assert_string_equal(h[3].name, "dog");
	assert_int_equal(h[3].slots, 3);
	assert_string_equal(h[4].name, "elk:1");
	assert_string_equal(h[5].address, "2001:db8::5");
	outcome_release(&o);
}

static void malformed_hosts_are_refused_with_the_right_form(void **state)
{
	(void)state;
	expect("hosts: ['ant:22']\n", "bad.yaml:1:8: 'ant:22' is ambiguous; write '{name: ant, "
				      "port: NUMBER}' or '{name: ant, slots: NUMBER}'\n");
	expect("hosts:\n  a: {address: 'ant:2222'}\n",
	       "bad.yaml:2:16: address: 'ant:2222' includes a port; move it to the key 'port'\n");
	expect("hosts:\n- slots: 2\n", "bad.yaml:2:3: the host has no name; write each item as '- "
				       "{name: node1, slots: 4}'\n");
	expect("hosts: ['ssh://me@ant']\n",
	       "bad.yaml:1:8: 'ssh://me@ant' is a URL; write a host as NAME or USER@NAME\n");
	expect("```yaml\nhosts: [ant]\n```\n",
	       "bad.yaml:1:1: an unquoted value cannot begin with this character; quote it\n");
	expect_error("root@ant:2222",
		     "hosts 'root@ant:2222': the number in 'root@ant:2222' would be a slot count; "
		     "set a port in a hosts file or in ~/.ssh/config");
}

static void a_binary_file_is_refused(void **state)
{
	static const char bytes[] = "\x7f"
				    "ELF\0\1\2\3";
	struct outcome o;
	struct error err;

	(void)state;
	assert_int_equal(file_write("binary", bytes, sizeof(bytes), &err), 0);
	load(&o, "binary");
	assert_int_equal(o.status, -1);
	assert_string_equal(o.err.text, "'binary' is not a text file");
	outcome_release(&o);
}

/* They would reach the terminal, and the run directory's hosts.yaml could not be read again. */
static void control_characters_are_refused(void **state)
{
	(void)state;
	expect("me\x1a@aa slots=2\nbb identity=a\x7f\n",
	       "bad.yaml:1:1: user: the value contains a control character\n"
	       "bad.yaml:2:4: identity: the value contains a control character\n");
	expect_error("m\xff@aa", "hosts 'm\xff@aa': user: the value contains a control character");
}

static void ssh_config_is_below_the_file_and_above_the_defaults(void **state)
{
	struct outcome o;
	char *path;
	const struct host *host;

	(void)state;
	write_text("config",
		   "Host aa\n  HostName 10.0.0.7\n  Port 2200\n  User joe\n  IdentityFile /k\n"
		   "  StrictHostKeyChecking accept-new\n  ProxyJump gate\n  ConnectTimeout 3\n"
		   "Host gate\n  User jumper\n  Port 99\n");
	setenv("DSTRAIN_SSH_CONFIG", "config", 1);
	load_text(&o, "c.yaml", "hosts:\n  aa: {port: 22, proxy_jump: none}\n  bb:\n");
	host = must(&o, 2);
	assert_string_equal(host[0].address, "10.0.0.7");
	assert_int_equal(host[0].port, 22);
	assert_string_equal(host[0].user, "joe");
	assert_string_equal(host[0].identities[0], "/k");
	assert_int_equal(host[0].host_key_check, HOST_KEY_ACCEPT_NEW);
	assert_null(host[0].proxy_jump);
	assert_true(host[0].connect_timeout_s == 3);
	assert_string_equal(host[1].address, "bb");
	outcome_release(&o);

	load(&o, "aa:2");
	assert_int_equal(must(&o, 1)->port, 2200);
	assert_string_equal(o.hosts.entries[0].proxy_jump, "gate");
	outcome_release(&o);

	write_text("config", "Host aa\n  Port many\n");
	path = xstrdup(getenv("PATH"));
	setenv("PATH", "/nonexistent", 1); /* ssh has a message of its own */
	load(&o, "aa");
	setenv("PATH", path, 1);
	free(path);
	assert_int_equal(o.status, -1);
	assert_string_equal(o.err.text, "config:2:1: port: 'many' is not a whole number");
	outcome_release(&o);
	setenv("DSTRAIN_SSH_CONFIG", "/dev/null", 1);
}

static void a_jump_target_is_a_single_host(void **state)
{
	struct host host = { 0 };
	struct error err;

	(void)state;
	write_text("config", "Host gate\n  User jumper\n  Port 99\n  HostName 10.0.0.1\n");
	setenv("DSTRAIN_SSH_CONFIG", "config", 1);
	assert_int_equal(host_target(&host, "gate", NULL, &err), 0);
	assert_string_equal(host.user, "jumper");
	assert_string_equal(host.address, "10.0.0.1");
	assert_int_equal(host.port, 99);
	host_release(&host);
	assert_int_equal(host_target(&host, "joe@gate:2222", NULL, &err), 0);
	assert_string_equal(host.user, "joe");
	assert_int_equal(host.port, 2222);
	host_release(&host);
	assert_int_equal(host_target(&host, "gate:x", NULL, &err), -1);
	assert_string_equal(err.text, "gate:x: port: 'x' is not a whole number");
	assert_int_equal(host_target(&host, "gate[1-2]", NULL, &err), -1);
	assert_string_equal(err.text, "expected a single host, got 'gate[1-2]'");
	setenv("DSTRAIN_SSH_CONFIG", "/dev/null", 1);
}

static void expect_ssh_settings(const struct host *host)
{
	assert_string_equal(host->identity_agent, "/a b");
	assert_int_equal(host->certificate_count, 2);
	assert_string_equal(host->certificates[1], "/c2");
	assert_string_equal(host->global_known_hosts[0], "/gk");
	assert_string_equal(host->proxy_command, "nc \"x\" 22");
	assert_null(host->proxy_jump);
	assert_true(host->hash_known_hosts);
	assert_true(host->agent_only);
	assert_int_equal(host->address_family, AF_INET6);
	assert_string_equal(host->bind_address, "::1");
	assert_string_equal(host->control_path, "/cp");
	assert_string_equal(host->host_key_algorithms, "a,b");
	assert_string_equal(host->public_key_algorithms, "c");
}

static void stored_hosts_take_the_configuration_of_the_day(void **state)
{
	struct buf printed = { 0 };
	struct hosts stored;
	struct outcome o;
	struct host now;

	(void)state;
	write_text("config", "Host a\n  HostName 10.0.0.1\n  User ada\n  IdentityFile /key\n");
	setenv("DSTRAIN_SSH_CONFIG", "config", 1);
	load_text(&o, "hosts.yaml",
		  "hosts: {joe@a: {slots: 2, identity: [], ssh: {client: openssh}}}");
	setenv("DSTRAIN_SSH_CONFIG", "/dev/null", 1);
	hosts_print(&o.hosts, &printed);
	write_text("stored.yaml", buf_text(&printed));
	write_text("config", "Host \"a\n");
	assert_int_equal(hosts_load_stored(&stored, "stored.yaml", &o.err), 0);
	assert_int_equal(hosts_slots(&stored), 2);
	assert_int_equal(host_resolve(&now, stored.entries, &o.err), -1);
	write_text("config", "Host a\n  HostName 10.0.0.2\n  User ada\n  IdentityFile /key\n");
	assert_int_equal(host_resolve(&now, stored.entries, &o.err), 0);
	assert_string_equal(now.address, "10.0.0.2");
	assert_string_equal(now.user, "joe");
	assert_int_equal(now.identity_count, 0);
	assert_int_equal(now.client, HOST_CLIENT_OPENSSH);
	host_release(&now);
	assert_int_equal(rename("config", "moved"), 0);
	setenv("DSTRAIN_SSH_CONFIG", "moved", 1);
	assert_int_equal(host_resolve(&now, stored.entries, &o.err), 0);
	assert_string_equal(now.address, "10.0.0.2");
	setenv("DSTRAIN_SSH_CONFIG", "/dev/null", 1);
	host_release(&now);
	hosts_release(&stored);
	outcome_release(&o);
	buf_release(&printed);
}

static void public_ports_map_the_ports_that_a_host_listens_on(void **state)
{
	struct buf printed = { 0 };
	const struct host *host;
	struct outcome o;

	(void)state;
	load_text(&o, "ports.txt", "a slots=2 public_ports.4000=81 public_ports.5000=80\nb\n");
	hosts_print(&o.hosts, &printed);
	outcome_release(&o);
	load_text(&o, "ports.yaml", buf_text(&printed));
	host = must(&o, 2);
	assert_string_equal(host_ports(&host[0], "1-2"), "4000,5000");
	assert_string_equal(host_ports(&host[1], "1-2"), "1-2");
	assert_int_equal(host_public(&host[0], "", 5000).port, 80);
	assert_int_equal(host_public(&host[0], "", 5001).port, 0);
	assert_int_equal(host_public(&host[1], "", 5001).port, 5001);
	outcome_release(&o);
	buf_release(&printed);
	expect("hosts: {a: {public_ports: {1: 65536, x: 2}, slots: 3}}",
	       "bad.yaml:1:28: public_ports: invalid entry '1'; expected LOCAL: PUBLIC, such as "
	       "29500: 41022\n"
	       "bad.yaml:1:38: public_ports: invalid entry 'x'; expected LOCAL: PUBLIC, such as "
	       "29500: 41022\n"
	       "bad.yaml:1:13: public_ports: each of the 3 slots needs a port\n");
	expect("hosts: {a: {public_ports: 80}}",
	       "bad.yaml:1:27: 'public_ports' must be a mapping of keys, not a value\n");
}

static void printing_loads_back_to_the_same(void **state)
{
	struct outcome first, second;
	struct buf printed = { 0 }, again = { 0 };

	(void)state;
	load_text(&first, "print.yaml",
		  "hosts:\n"
		  "  a.b: {slots: 3, env: {A: \"x; #y\"}, identity: [/k1, \"/k 2\"]}\n"
		  "  c: {user: joe, host_key: ssh-ed25519 AAAA, host_key_check: no,\n"
		  "      network: 10.0.0.0/8, data_addr: 10.0.0.1, group: g, proxy_jump: j,\n"
		  "      known_hosts: /kh, host_key_alias: alias, identities_only: yes,\n"
		  "      connect_timeout: 2.5s, port: 2222, address: 10.0.0.9}\n"
		  "  d: {local: yes, slots: 2, python: ~/my env/bin/python, gpus: [0, 2]}\n"
		  "  e: {python: python3.11, gpus: []}\n"
		  "  f: {identity_agent: /a b, certificate: [/c1, /c2], global_known_hosts: /gk,\n"
		  "      proxy_command: \"nc \\\"x\\\" 22\", hash_known_hosts: yes, "
		  "address_family: inet6,\n"
		  "      bind_address: \"::1\", control_path: /cp, host_key_algorithms: \"a,b\",\n"
		  "      public_key_algorithms: c, agent_only: yes}\n");
	must(&first, 5);
	hosts_print_resolved(&first.hosts, &printed);
	load_text(&second, "print.yaml", buf_text(&printed));
	must(&second, 5);
	hosts_print_resolved(&second.hosts, &again);
	assert_string_equal(buf_text(&again), buf_text(&printed));
	assert_string_equal(second.hosts.entries[0].env[0], "A=x; #y");
	assert_string_equal(second.hosts.entries[0].identities[1], "/k 2");
	assert_string_equal(second.hosts.entries[1].host_key, "ssh-ed25519 AAAA");
	assert_string_equal(second.hosts.entries[1].known_hosts[0], "/kh");
	assert_true(second.hosts.entries[1].connect_timeout_s == 2.5);
	assert_string_equal(second.hosts.entries[2].python, "~/my env/bin/python");
	assert_string_equal(second.hosts.entries[2].gpus, "0,2");
	assert_string_equal(second.hosts.entries[3].gpus, "");
	assert_null(second.hosts.entries[0].python);
	assert_null(second.hosts.entries[0].gpus);
	assert_true(second.hosts.entries[2].local);
	expect_ssh_settings(&second.hosts.entries[4]);
	buf_release(&printed);
	buf_release(&again);
	outcome_release(&first);
	outcome_release(&second);
}

/* Sanitizers take a minute for the next one, and see the same in fewer hosts. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define IN_SECONDS(test)
#else
#define IN_SECONDS(test) cmocka_unit_test(test),

/* Each of them against all before takes minutes. */
static void as_many_hosts_as_can_be_numbered_are_read_in_seconds_and_no_more(void **state)
{
	struct rusage usage; /* CPU time does not depend on other programs */
	struct buf text = { 0 };
	struct outcome o;

	(void)state;
	buf_addf(&text, "hosts:\n");
	for (int i = 0; i < 6; i++)
		buf_addf(&text, "  a%d-[1-10000]: {data_addr: \"10.%d.0.[1-10000]\"}\n", i, i);
	load_text(&o, "many.yaml", buf_text(&text));
	assert_int_equal(o.status, -1); /* there is no 10.0.0.256 */
	assert_int_equal(o.problems.count, 100);
	outcome_release(&o);
	buf_release(&text);
	buf_addf(&text, "hosts:\n");
	for (int i = 0; i < 7; i++)
		buf_addf(&text, "  a%d-[1-10000]: {address: \"h%d-[1-10000]\"}\n", i, i);
	load_text(&o, "many.yaml", buf_text(&text));
	assert_int_equal(o.status, -1);
	assert_string_equal(buf_text(&o.problems.text),
			    "many.yaml:8:3: too many hosts; the limit is 65535\n");
	outcome_release(&o);
	buf_release(&text);
	assert_int_equal(getrusage(RUSAGE_SELF, &usage), 0);
	assert_true(usage.ru_utime.tv_sec < 90);
}
#endif

static int enter(void **state)
{
	setenv("DSTRAIN_SSH_CONFIG", "/dev/null", 1);
	return scratch_make(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(local_is_this_machine),
		cmocka_unit_test(the_inline_form_gives_names_users_and_slots),
		cmocka_unit_test(lists_of_batch_systems_are_read),
		cmocka_unit_test(editors_may_put_a_mark_in_front),
		cmocka_unit_test(inline_mistakes_are_said),
		cmocka_unit_test(a_missing_file_is_never_a_host),
		cmocka_unit_test(yaml_hosts_take_defaults_from_file_and_group),
		cmocka_unit_test(yaml_hosts_may_be_a_list),
		cmocka_unit_test(localhost_in_a_file_is_reached_by_ssh),
		cmocka_unit_test(yaml_mistakes_come_all_at_once_with_places),
		cmocka_unit_test(a_file_without_hosts_is_refused),
		cmocka_unit_test(mpi_files_are_read),
		cmocka_unit_test(mpi_mistakes_come_all_at_once_with_places),
		cmocka_unit_test(a_list_item_has_several_forms),
		cmocka_unit_test(malformed_hosts_are_refused_with_the_right_form),
		cmocka_unit_test(a_binary_file_is_refused),
		cmocka_unit_test(control_characters_are_refused),
		cmocka_unit_test(ssh_config_is_below_the_file_and_above_the_defaults),
		cmocka_unit_test(a_jump_target_is_a_single_host),
		cmocka_unit_test(stored_hosts_take_the_configuration_of_the_day),
		cmocka_unit_test(public_ports_map_the_ports_that_a_host_listens_on),
		cmocka_unit_test(printing_loads_back_to_the_same),
		IN_SECONDS(as_many_hosts_as_can_be_numbered_are_read_in_seconds_and_no_more)
	};

	return cmocka_run_group_tests(tests, enter, scratch_remove);
}
