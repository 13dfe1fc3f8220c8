/* A file such as ~/.ssh/config. It may include itself, and no other file. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include "lib/hosts/ssh_config.h"

static struct fuzz_file file;

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
	(void)argc;
	(void)argv;
	file = fuzz_file("config");
	setenv("HOME", "/nonexistent", 1);
	log_level_set(LOG_ERROR);
	return 0;
}

/* True if an Include could name a file other than ours. */
static bool leads_away(const char *text)
{
	for (const char *at = strcasestr(text, "include"); at; at = strcasestr(at + 1, "include")) {
		const char *path = at + strlen("include");

		path += strspn(path, " \t=\"");
		if (strcspn(path, "/~.*?[") < strcspn(path, "\n") &&
		    strncmp(path, "/proc/self/fd/3\n", 16) != 0)
			return true;
	}
	return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	char *text = xstrndup((const char *)bytes, length);
	struct ssh_given given = { .name = "node1" };
	struct ssh_lines lines = { 0 };
	struct settings config = { 0 };
	struct error err;

	fuzz_fill(&file, bytes, length);
	if (!leads_away(text)) {
		lines.file = xstrdup(file.path);
		if (ssh_lines_read(&lines, &err) == 0)
			ssh_config_read(&config, &lines, &given);
		settings_release(&config);
		ssh_lines_release(&lines);
	}
	free(text);
	return 0;
}
