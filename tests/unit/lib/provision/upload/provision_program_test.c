/* The choice between the dynamic and the static binary, and its explanation. */
#include "tests/support/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/upload/provision_program.h"

static void only_hosts_that_cannot_run_the_dynamic_binary_lose_their_gpus(void **state)
{
	static const struct {
		unsigned needed;
		const char *machine, *glibc, *remedy; /* NULL: it gets the dynamic binary */
	} cases[] = {
		{ 34, "x86_64", "glibc 2.34", NULL },
		{ 34, "x86_64", "glibc 2.35", NULL },
		{ 34, "x86_64", "glibc 2.28", "GPUs need glibc 2.34 or later" },
		{ 38, "x86_64", "glibc 2.35",
		  "needs glibc 2.38, so to use the GPUs, build dstrain on" },
		{ 34, "aarch64", "glibc 2.35", "install dstrain on an aarch64 machine" },
		{ 34, "aarch64", "glibc 2.31", "GPUs need glibc 2.34 or later" },
	};
	struct provision_program entries[] = { { .machine = "x86_64", .digest = "dynamic" },
					       { .machine = "x86_64", .digest = "static" },
					       { .machine = "aarch64", .digest = "static" } };
	char loader[] = "/bin/sh", name[] = "h";

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct provision_programs programs = { entries, ARRAY_SIZE(entries),
						       cases[i].needed, loader };
		struct provision_reply reply = { cases[i].machine, cases[i].glibc };
		struct buf script = { 0 };
		struct error why;

		buf_addf(&script, "exec >/dev/null; uname() { echo %s; }; getconf() { echo %s; }\n",
			 reply.machine, reply.glibc);
		provision_programs_ask(&programs, &script);
		buf_addf(&script, "[ $dstrain_p = %s ]", cases[i].remedy ? "static" : "dynamic");
		assert_int_equal(system(buf_text(&script)), 0);
		buf_release(&script);
		if (!cases[i].remedy)
			continue;
		provision_programs_explain_static(&programs, &(struct host){ .name = name }, &reply,
						  &why);
		if (!strstr(why.text, cases[i].remedy))
			fail_msg("no '%s' in: %s", cases[i].remedy, why.text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_hosts_that_cannot_run_the_dynamic_binary_lose_their_gpus),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
