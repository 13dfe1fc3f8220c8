/* ~/.ssh/config: patterns, precedence, Include, tokens, quoting, and what is skipped. */
#include "tests/support/unit.h"

#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/ssh_config.h"
#include "lib/system/file.h"
#include "tests/support/scratch.h"

/* Values joined by blanks; "" if there are none. */
static void expect(const char *text, const char *name, const char *key, const char *wanted)
{
	struct ssh_given given = { .name = name };
	struct settings config = { 0 };
	struct ssh_lines lines = { .file = xstrdup("config") };
	const struct setting *found;
	struct buf joined = { 0 };
	struct error err;

	if (text)
		write_text("config", text);
	if (ssh_lines_read(&lines, &err) < 0)
		fail_msg("%s", err.text);
	ssh_config_read(&config, &lines, &given);
	found = settings_find(&config, key);
	for (size_t i = 0; found && i < found->count; i++)
		buf_addf(&joined, "%s%s", i ? " " : "", found->values[i]);
	assert_string_equal(buf_text(&joined), wanted);
	buf_release(&joined);
	settings_release(&config);
	ssh_lines_release(&lines);
}

static void patterns_match_as_in_ssh(void **state)
{
	static const struct {
		const char *pattern, *text;
		bool matches;
	} cases[] = {
		{ "a", "a", true },	     { "a", "ab", false },	 { "*", "", true },
		{ "a*c", "abbc", true },     { "a*c", "abcd", false },	 { "a?", "ab", true },
		{ "a?", "a", false },	     { "*.b.*", "x.b.y", true }, { "", "", true },
		{ "[a]:*", "[a]:22", true }, { "**a", "ba", true },	 { "A", "a", false },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_int_equal(ssh_pattern_match(cases[i].pattern, cases[i].text),
				 cases[i].matches);
}

static void the_first_value_wins(void **state)
{
	static const char text[] = "User first\n"
				   "Host aa *.lab !bb.lab\n"
				   "  User second\n"
				   "  Port 1\n"
				   "Host *\n"
				   "  Port 2\n";

	(void)state;
	expect(text, "aa", "user", "first");
	expect(text, "aa", "port", "1");
	expect(text, "cc.lab", "port", "1");
	expect(text, "bb.lab", "port", "2");
	expect(text, "zz", "port", "2");
	expect(text, "zz", "address", "");
}

static void identities_add_up(void **state)
{
	static const char text[] = "Host aa\n  IdentityFile /k1\n"
				   "Host *\n  IdentityFile /k2\n  UserKnownHostsFile /a /b\n";

	(void)state;
	expect(text, "aa", "identity", "/k1 /k2");
	expect(text, "bb", "identity", "/k2");
	expect(text, "bb", "known_hosts", "/a /b");
}

static void all_ways_to_write_a_line_are_read(void **state)
{
	static const char text[] = "\t# a comment\n\n"
				   "hostname=h1\r\n"
				   "USER = joe # and a comment\n"
				   "IdentityFile \"/with blank/key\"\n"
				   "identityfile=\"/k=2\"\n"
				   "StrictHostKeyChecking ask\n"
				   "IdentitiesOnly yes\n"
				   "Unknown things are skipped\n"
				   "ConnectTimeout 7\n"
				   "Port 22"; /* no line end */

	(void)state;
	expect(text, "aa", "address", "h1");
	expect(text, "aa", "user", "joe");
	expect(text, "aa", "identity", "/with blank/key /k=2");
	expect(text, "aa", "host_key_check", "strict");
	expect(text, "aa", "identities_only", "yes");
	expect(text, "aa", "connect_timeout", "7");
	expect(text, "aa", "port", "22");
	expect("StrictHostKeyChecking no\n", "aa", "host_key_check", "no");
	expect("StrictHostKeyChecking accept-new\n", "aa", "host_key_check", "accept-new");
	expect("", "aa", "port", "");
}

static void tokens_and_home_are_expanded(void **state)
{
	const struct passwd *self = getpwuid(geteuid());
	char *wanted = xasprintf("%s/.ssh/k %s/%s /x/aa-aa.lab-joe-22-%% /v/k ${no}", self->pw_dir,
				 self->pw_dir, self->pw_name);

	(void)state;
	setenv("DSTRAIN_TEST", "/v", 1);
	expect("HostName %h.lab\nUser joe\nIdentityFile ~/.ssh/k\nIdentityFile %d/%u\n"
	       "IdentityFile /x/%n-%h-%r-%p-%%\nIdentityFile ${DSTRAIN_TEST}/k\n"
	       "IdentityFile ${no}\nHostKeyAlias alias-%n\nProxyCommand nc \"%h\" %p # 1\n",
	       "aa", "identity", wanted);
	expect(NULL, "aa", "address", "aa.lab");
	expect(NULL, "aa", "host_key_alias", "alias-aa");
	expect(NULL, "aa", "proxy_command", "nc \"aa.lab\" 22 # 1");
	free(wanted);
}

static void case_does_not_count_in_values(void **state)
{
	(void)state;
	expect("IdentitiesOnly Yes\n", "aa", "identities_only", "yes");
	expect("StrictHostKeyChecking Accept-New\n", "aa", "host_key_check", "accept-new");
	expect("StrictHostKeyChecking OFF\n", "aa", "host_key_check", "no");
	expect("HashKnownHosts True\n", "aa", "hash_known_hosts", "yes");
	expect("AddressFamily Inet6\n", "aa", "address_family", "inet6");
}

static void times_have_units(void **state)
{
	(void)state;
	expect("ConnectTimeout 1m30s\n", "aa", "connect_timeout", "90");
	expect("ConnectTimeout 1H\n", "aa", "connect_timeout", "3600");
	expect("ConnectTimeout 2d\n", "aa", "connect_timeout", "3600");
	expect("ConnectTimeout 0\n", "aa", "connect_timeout", "");
	expect("ConnectTimeout None\n", "aa", "connect_timeout", "");
	expect("ConnectTimeout soon\n", "aa", "connect_timeout", "soon"); /* refused later */
}

static void no_pattern_is_one_too_many(void **state)
{
	struct buf text = { 0 };

	(void)state;
	buf_addf(&text, "Host");
	for (int i = 0; i < 300; i++)
		buf_addf(&text, " n%d", i);
	buf_addf(&text, "\n  Port 7\n");
	expect(buf_text(&text), "n299", "port", "7");
	expect(buf_text(&text), "n300", "port", "");
	buf_release(&text);
}

static void none_names_nothing(void **state)
{
	static const char text[] = "IdentityFile none\nUserKnownHostsFile none\n"
				   "ControlPath none\nIdentityAgent $DSTRAIN_NO_AGENT\n"
				   "GlobalKnownHostsFile /etc/ssh/ssh_known_hosts "
				   "/etc/ssh/ssh_known_hosts2\nHostKeyAlgorithms +ssh-rsa\n";

	(void)state;
	expect(text, "aa", "identity", "");
	expect(text, "aa", "agent_only", "yes");
	expect(text, "aa", "known_hosts", "/dev/null");
	expect(text, "aa", "global_known_hosts", "");
	expect(text, "aa", "control_path", "");
	expect(text, "aa", "identity_agent", "none");
	expect(text, "aa", "host_key_algorithms", "");
	expect("IdentityFile none\nIdentityFile /k\nIdentityAgent SSH_AUTH_SOCK\n", "aa",
	       "agent_only", "");
	expect(NULL, "aa", "identity_agent", "");
	expect("ProxyJump ssh://root@gate:7/,joe@[::1]:22\n", "aa", "proxy_jump",
	       "root@gate:7,joe@[::1]:22");
}

static void included_files_count_where_they_stand(void **state)
{
	(void)state;
	assert_int_equal(mkdir("conf.d", 0700), 0);
	write_text("conf.d/1", "Host aa\n  Port 1\n");
	write_text("conf.d/2", "Port 2\n");
	char *dir = getcwd(NULL, 0);
	char *text = xasprintf("Include %s/conf.d/* /nonexistent\nPort 3\nHost bb\nInclude "
			       "%s/conf.d/2\nUser joe\nHost cc\nUser ann\n",
			       dir, dir);

	expect(text, "aa", "port", "1"); /* "Host aa" ends with its file */
	expect(text, "bb", "port", "2");
	expect(text, "bb", "user", "joe");
	expect(text, "cc", "user", "ann");
	free(text);
	text = xasprintf("Host bb\nInclude %s/conf.d/2\nHost *\nPort 3\n", dir);
	expect(text, "cc", "port", "3"); /* an Include for another host */
	free(text);
	free(dir);
}

static void match_blocks_are_skipped_but_for_all(void **state)
{
	static const char text[] = "Match host aa\n  Port 1\nMatch all\n  User joe\n";

	(void)state;
	expect(text, "aa", "port", "");
	expect(text, "aa", "user", "joe");
}

static void what_cannot_be_read_is_said(void **state)
{
	struct ssh_lines lines = { .file = xstrdup("config") };
	struct error err;
	char *dir = getcwd(NULL, 0);
	char *text = xasprintf("Include %s/config\n", dir);

	(void)state;
	write_text("config", "Host aa\n  User \"joe\nPort 1\n");
	assert_int_equal(ssh_lines_read(&lines, &err), -1);
	assert_string_equal(err.text, "config:2: missing closing quote");
	ssh_lines_release(&lines);
	write_text("config", text);
	lines.file = xstrdup("config");
	assert_int_equal(ssh_lines_read(&lines, &err), -1);
	assert_non_null(strstr(err.text, "config:1: too many nested Include files"));
	ssh_lines_release(&lines);
	free(text);
	free(dir);
}

static int enter(void **state)
{
	return scratch_make(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(patterns_match_as_in_ssh),
		cmocka_unit_test(the_first_value_wins),
		cmocka_unit_test(identities_add_up),
		cmocka_unit_test(all_ways_to_write_a_line_are_read),
		cmocka_unit_test(tokens_and_home_are_expanded),
		cmocka_unit_test(case_does_not_count_in_values),
		cmocka_unit_test(times_have_units),
		cmocka_unit_test(no_pattern_is_one_too_many),
		cmocka_unit_test(none_names_nothing),
		cmocka_unit_test(included_files_count_where_they_stand),
		cmocka_unit_test(match_blocks_are_skipped_but_for_all),
		cmocka_unit_test(what_cannot_be_read_is_said),
	};

	return cmocka_run_group_tests(tests, enter, scratch_remove);
}
