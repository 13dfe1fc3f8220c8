/* Tables of measured links. */
/* tags: quick */
#include "cmd/cli/links_table.h"
#include "tests/support/unit.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { HOSTS = 9, TEXT = 8192 };

static void print_pairs(char out[TEXT], const struct links *links, bool all)
{
	static const int streams[HOSTS * HOSTS];
	FILE *file = tmpfile();
	int saved = dup(STDOUT_FILENO);

	assert_non_null(file);
	fflush(stdout);
	dup2(fileno(file), STDOUT_FILENO);
	links_table_pairs(links, streams, all);
	fflush(stdout);
	dup2(saved, STDOUT_FILENO);
	close(saved);
	rewind(file);
	out[fread(out, 1, TEXT - 1, file)] = '\0';
	fclose(file);
}

/* Pairs have 72, 71, ..., 1 Mbit/s. */
static void many_hosts_show_the_slowest_pair_the_median_and_the_fastest(void **state)
{
	static const char *const names[] = { "a", "b", "c", "d", "e", "f", "g", "h", "i" };
	static const char *const shown[] = { "the slowest", " 1.0", " 37.0", " 72.0" };
	struct links links;
	char text[TEXT];
	const char *at = text;
	int mbit = HOSTS * (HOSTS - 1);

	(void)state;
	links_init(&links, names, HOSTS);
	for (size_t i = 0; i < links.hosts * links.hosts; i++)
		if (i % (HOSTS + 1) != 0)
			links.pairs[i].bytes_per_s = 125000.0 * mbit--;
	print_pairs(text, &links, false);
	for (size_t i = 0; at && i < sizeof(shown) / sizeof(*shown); i++)
		at = strstr(at, shown[i]);
	assert_non_null(at);
	assert_null(strstr(text, " 2.0"));
	print_pairs(text, &links, true);
	assert_non_null(strstr(text, " 2.0"));
	assert_null(strstr(text, "slowest"));
	links_release(&links);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(many_hosts_show_the_slowest_pair_the_median_and_the_fastest),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
