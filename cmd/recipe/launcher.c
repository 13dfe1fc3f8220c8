/* Finds a launcher, such as torchrun, in a command. */
#include "cmd/recipe/launcher.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/system/file.h"

enum { CONFIG_BYTES = 16 << 10 };

/* True if `word`, up to any '=', is in the list. Launchers accept both '-' and '_' in options. */
static bool is_one_of(const char *word, const char *const *list)
{
	size_t length = strcspn(word, "=");

	for (; *list; list++) {
		size_t i = 0;

		while (i < length && (word[i] == '_' ? '-' : word[i]) == (*list)[i])
			i++;
		if (i == length && !(*list)[i])
			return true;
	}
	return false;
}

bool launcher_is_script(const char *word)
{
	return path_has_suffix(word, ".py") || path_has_suffix(word, ".sh");
}

/* Reads the options that begin at word `at`. An unknown option is taken to have a value. */
static void read_options(struct launcher *launcher, char *const *words, size_t count, size_t at)
{
	static const char *const counts[] = {
		"--nproc", "--nproc-per-node", "--num-processes", "--num-gpus", "-np", "-n", NULL
	};
	static const char *const flags[] = { "-m",	   "--module",	   "--no-python",
					     "--run-path", "--standalone", "--use-env",
					     "--cpu",	   "--multi-gpu",  "--use-fsdp",
					     NULL };

	for (; at < count && words[at][0] == '-'; at++) {
		const char *option = words[at], *equals = strchr(option, '=');
		const char *value = equals ? equals + 1 : "";

		if (!equals && !is_one_of(option, flags) && at + 1 < count &&
		    words[at + 1][0] != '-' && !launcher_is_script(words[at + 1]))
			value = words[++at];
		if (is_one_of(option, counts) && sscanf(value, "%6lu", &launcher->processes) != 1)
			launcher->processes = 0;
	}
	launcher->script = at;
}

/* A supported launcher may follow other words, as in `python -m` or `uv run`. */
struct launcher launcher_find(char *const *words, size_t count)
{
	static const char *const refused[] = { "deepspeed", "horovodrun", "mpiexec", "mpirun",
					       NULL };
	static const char *const supported[] = { "accelerate-launch",
						 "accelerate.commands.launch",
						 "torch.distributed.launch",
						 "torch.distributed.run",
						 "torchrun",
						 NULL };

	for (size_t i = 0; i < count && !launcher_is_script(words[i]); i++) {
		const char *name = path_base(words[i]);
		bool subcommand = strcmp(name, "accelerate") == 0 && i + 1 < count &&
				  strcmp(words[i + 1], "launch") == 0;
		struct launcher found = { name, subcommand || is_one_of(name, supported), 0, 0 };

		if (found.supported || (i == 0 && is_one_of(name, refused))) {
			read_options(&found, words, count, i + 1 + subcommand);
			return found;
		}
	}
	return (struct launcher){ 0 };
}

void launcher_add_defaults(struct opt_texts *variables)
{
	const char *home = getenv("HF_HOME"), *cache = getenv("XDG_CACHE_HOME");
	SCOPED_FREE char *base = path_expand(home ? home : cache ? cache : "~/.cache");
	SCOPED_FREE char *path =
		xasprintf("%s%s/accelerate/default_config.yaml", base, home ? "" : "/huggingface");
	SCOPED_BUF struct buf text = { 0 };

	if (file_read(&text, path, CONFIG_BYTES, IGNORE_ERROR) == 0) {
		SCOPED_FREE char *entry =
			xasprintf("DSTRAIN_ACCELERATE_CONFIG=%s", buf_text(&text));

		opt_texts_add(variables, entry);
	}
}
