/* One tree on all routes between hosts. */
#define _GNU_SOURCE /* memmem */
#include "tests/support/unit.h"

#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/protocol/file_rules.h"
#include "lib/protocol/output_files.h"
#include "lib/provision/code_snapshot.h"
#include "lib/provision/program_inputs.h"
#include "lib/provision/provision.h"
#include "lib/provision/upload/provision_files.h"
#include "tests/support/scratch.h"

#define KEY "PRIVATE KEY-----%064d"

/* The routes are upload, input, output and sharing; 'h' is shared only when it is read. */
static const struct {
	const char *routes, *name, *text;
} tree[] = {
	{ "uios", "train.py", "" },
	{ "uioh", ".gitignore", "out/\n" },
	{ "uioh", ".dstrainignore", "\xef\xbb\xbf/notes\r\n*.tmp\r\n!kept.tmp\r\n" },
	{ "-ioh", "out/model.pt", "" },
	{ "--oh", "notes/plan.txt", "" },
	{ "uios", "src/notes/plan.txt", "" },
	{ "--oh", "src/a.tmp", "" },
	{ "uios", "src/kept.tmp", "" },
	{ "uioh", "src/.dstrainignore", "local\n" },
	{ "--oh", "src/local", "" },
	{ "uios", "src2/local", "" },
	{ "--o-", "src/.git", "" },
	{ "----", "src2/.git/config", "" },
	{ "----", "__pycache__/a.pyc", "" },
	{ "----", ".dstrain-received", "" },
	{ "----", "venv/pyvenv.cfg", "" },
	{ "----", "venv/lib/a.py", "" },
	{ "----", "conda/conda-meta/history", "" },
	{ "----", "runs/1/recipe.yaml", "" },
	{ "----", "runs/1/hosts.yaml", "" },
	{ "----", "runs/1/lock", "" },
	{ "uios", "runs/2/lock", "" },
	{ "ui-s", "models--a/weights", "" },
	{ "-i-h", ".cache/a", "" },
	{ "-ioh", ".bash_history", "" },
	{ "uioh", "config.yaml", "rate: 1" },
	{ "uioh", "kaggle.json", "" },
	{ "uioh", "store.p12", "" },
	{ "--o-", "known_hosts", "" },
	{ "--o-", "account.json", NULL }, /* a private key */
	{ "--o-", "more.yaml", "hosts: {a: {address: h1}}" },
	{ "--o-", ".netrc", "" },
	{ "u-o-", "pip.conf", "https://me:word@index.invalid/" }, /* the upload is redacted */
	{ "uios", "constraints.txt", "numpy" },
};

static void write_tree(const char *root)
{
	SCOPED_FREE char *key = xasprintf(KEY, 0);

	for (size_t i = 0; i < ARRAY_SIZE(tree); i++) {
		SCOPED_FREE char *path = path_join(root, tree[i].name), *parent = path_parent(path);

		assert_int_equal(dir_make(parent, IGNORE_ERROR), 0);
		write_text(path, tree[i].text ? tree[i].text : key);
	}
}

static bool is_uploaded(const struct provision_files *files, const char *name)
{
	const struct buf *archive = &files->entries[0].content;

	for (size_t i = 0; i < files->listed_count; i++)
		if (strcmp(files->listed[i].name, name) == 0)
			return memmem(archive->data, archive->length, name, strlen(name));
	return false;
}

static bool is_packed(const struct provision_files *files, const char *name)
{
	for (size_t i = 0; i < files->count; i++)
		for (size_t k = 0; k < files->entries[i].pack.count; k++)
			if (strcmp(files->entries[i].pack.files[k].name, name) == 0)
				return true;
	return false;
}

static void each_route_takes_its_files_from_one_tree(void **state)
{
	char root[] = "tree", all[] = ".", *patterns[] = { all };
	SCOPED(provision_files_release) struct provision_files upload = { 0 }, packs = { 0 };
	SCOPED(program_inputs_release) struct program_inputs inputs = { 0 };
	SCOPED(output_files_release) struct output_files outputs = { 0 };
	SCOPED(file_rules_release) struct file_rules sharing = { 0 };
	const struct opt_texts named = { .values = patterns, .count = 1 };
	const struct code_snapshot code = { 0 };
	struct error err;

	(void)state;
	setenv("XDG_CACHE_HOME", scratch, 1);
	write_tree(root);
	upload.environment.directory = xstrdup(root);
	packs.environment.directory = xstrdup(root);
	if (provision_add_directory(&upload, root, "train.py", &code, &err) < 0 ||
	    program_inputs_find(&inputs, &named, root, &err) < 0 ||
	    program_inputs_add(&inputs, &packs, &code, &err) < 0 ||
	    output_files_list(&outputs, root, &(struct opt_texts){ 0 }, &err) < 0)
		fail_msg("%s", err.text);
	sharing = file_rules_open(root, FILE_SHARING, false);
	for (size_t i = 0; i < ARRAY_SIZE(tree); i++) {
		const char *name = tree[i].name;
		enum secrecy secrecy;
		char routes[] = { is_uploaded(&upload, name) ? 'u' : '-',
				  is_packed(&packs, name) ? 'i' : '-',
				  output_files_find(&outputs, name) ? 'o' : '-',
				  "sh-"[file_rules_examine(&sharing, name, UINT64_MAX, &secrecy)],
				  '\0' };

		if (strcmp(routes, tree[i].routes) != 0)
			fail_msg("%s: %s instead of %s", name, routes, tree[i].routes);
	}
}

static void a_key_is_found_across_the_blocks_of_a_large_file(void **state)
{
	const struct secret_files none = { 0 };

	(void)state;
	for (int start = (2 << 20) - 90; start < (2 << 20) + 20; start += 20) {
		SCOPED_FREE char *text = xasprintf("%*s" KEY, start, "", 0);

		write_text("large", text);
		assert_int_equal(secrecy_of_file(&none, ".", "large", UINT64_MAX), SECRECY_KEY);
		assert_int_equal(secrecy_of_file(&none, ".", "large", 1 << 20), SECRECY_NONE);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_route_takes_its_files_from_one_tree),
		cmocka_unit_test(a_key_is_found_across_the_blocks_of_a_large_file),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
