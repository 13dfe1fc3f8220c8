/* The variables that a run passes to the user's program. */
#include "cmd/recipe/variables.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/recipe/loaded_job.h"
#include "lib/base/error.h"
#include "lib/base/mask.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/variable.h"
#include "lib/config/words.h"
#include "lib/hosts/hosts.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define KEY "env"

enum { CONFIG_BYTES = 16 << 10 };

/* In these lists, each name has a space on both sides. */
static const char reserved[] =
	" RANK WORLD_SIZE LOCAL_RANK LOCAL_WORLD_SIZE GROUP_RANK GROUP_WORLD_SIZE ROLE_RANK"
	" ROLE_WORLD_SIZE ROLE_NAME MASTER_ADDR MASTER_PORT TORCHELASTIC_RUN_ID"
	" TORCHELASTIC_RESTART_COUNT TORCHELASTIC_MAX_RESTARTS TORCHELASTIC_USE_AGENT_STORE"
	" DSTRAIN_RANK DSTRAIN_WORLD DSTRAIN_LOCAL_RANK DSTRAIN_SEED DSTRAIN_RUN DSTRAIN_RUNDIR"
	" DSTRAIN_SOCKET DSTRAIN_WORKER DSTRAIN_SNAPSHOT DSTRAIN_SNAPSHOT_OF ";
static const char cache_names[] = " HOME XDG_CACHE_HOME ";

static bool is_listed(const char *names, const char *entry)
{
	SCOPED_FREE char *word = xasprintf(" %.*s ", (int)strcspn(entry, "="), entry);

	return strstr(names, word);
}

void variables_set(struct settings *recipe, const char *entry, struct location place)
{
	struct setting *list = settings_find(recipe, KEY);
	size_t i;

	if (!list)
		list = settings_add(recipe, KEY, SETTING_LIST, place);
	list->kind = SETTING_LIST;
	i = variable_find(list->values, list->count, entry);
	if (i == list->count) {
		setting_add_value(list, entry, strlen(entry));
	} else {
		free(list->values[i]);
		list->values[i] = xstrdup(entry);
	}
}

/* Adds a problem unless `entry` may be passed. */
static void add_checked(struct settings *recipe, const char *entry, struct location place,
			struct problems *problems)
{
	int length = (int)strcspn(entry, "=");

	if (length == 0 || variable_name_length(entry) != (size_t)length)
		problems_add(problems, place,
			     "invalid variable name '%.*s'; expected NAME or NAME=VALUE", length,
			     entry);
	else if (is_listed(reserved, entry))
		problems_add(problems, place,
			     "cannot pass the variable '%.*s': dstrain sets it for each rank",
			     length, entry);
	else if (is_listed(cache_names, entry))
		problems_add(
			problems, place,
			"cannot pass the variable '%.*s', which locates dstrain's cache; to set it "
			"for the program alone, begin the command line with `env %.*s=VALUE`",
			length, entry, length, entry);
	else
		variables_set(recipe, entry, place);
}

/* Rebuilds `env` as a list of valid and distinct names. */
static void make_list(struct settings *recipe, struct problems *problems)
{
	SCOPED(settings_release) struct settings given = settings_clone(recipe);

	settings_remove(recipe, KEY);
	for (const struct setting *s = given.entries; s < given.entries + given.count; s++) {
		bool is_member = strncmp(s->key, KEY ".", strlen(KEY ".")) == 0;

		if (is_member && s->kind != SETTING_SCALAR) {
			problems_add(problems, s->place, "%s: needs a single value", s->key);
		} else if (is_member) {
			SCOPED_FREE char *entry =
				xasprintf("%s=%s", s->key + strlen(KEY "."), s->values[0]);

			add_checked(recipe, entry, s->place, problems);
		}
		for (size_t i = 0; strcmp(s->key, KEY) == 0 && i < s->count; i++)
			if (s->values[i][0])
				add_checked(recipe, s->values[i], s->value_location, problems);
	}
}

/* "LR=0.5 python train.py", as in a shell. */
static void take_assignments(struct settings *recipe, bool in_file, struct problems *problems)
{
	const char *key = job_kinds[job_kind_of(recipe)].command_key;
	struct setting *command;

	while (key && (command = settings_find(recipe, key)) && command->count &&
	       (command->place.line > 0) == in_file && variable_is_assignment(command->values[0])) {
		SCOPED_FREE char *entry = NULL;

		if (command->count == 1) {
			problems_add(problems, command->place,
				     "expected a command line after the variable '%.*s'",
				     (int)variable_name_length(command->values[0]),
				     command->values[0]);
			return;
		}
		entry = command->values[0];
		memmove(command->values, command->values + 1, --command->count * sizeof(char *));
		add_checked(recipe, entry, command->place, problems);
	}
}

void variables_read(struct settings *recipe, struct problems *problems)
{
	make_list(recipe, problems);
	take_assignments(recipe, true, problems);
}

void variables_complete(struct settings *recipe, const struct opt_texts *flags,
			struct problems *problems)
{
	const struct setting *list;

	make_list(recipe, problems);
	for (size_t i = 0; i < flags->count; i++)
		add_checked(recipe, flags->values[i], (struct location){ .file = "--env" },
			    problems);
	take_assignments(recipe, false, problems);
	list = settings_find(recipe, KEY);
	if (list && job_kind_of(recipe) == JOB_KIND_BUILTIN) {
		problems_add(problems, list->place,
			     "env: applies only to your own programs; for a built-in model, set "
			     "env in the hosts file");
		settings_remove(recipe, KEY);
	}
}

static void warn_stored_secret(const char *entry)
{
	static const char *const suffixes[] = { "_TOKEN", "API_KEY", "ACCESS_KEY", "SECRET",
						"PASSWORD" };
	SCOPED_FREE char *name = xstrndup(entry, strcspn(entry, "="));

	for (size_t i = 0; i < ARRAY_SIZE(suffixes); i++)
		if (path_has_suffix(name, suffixes[i]))
			log_warn("the value of %s will be stored in the run directory; to keep it "
				 "secret, export it and pass only its name: --env %s",
				 name, name);
}

/* Adds a variable that holds this machine's default configuration for Accelerate, if it has one. */
static void launcher_add_defaults(struct opt_texts *variables)
{
	const char *home = getenv("HF_HOME"), *cache = getenv("XDG_CACHE_HOME");
	SCOPED_FREE char *base = path_expand(home ? home : cache ? cache : "~/.cache");
	SCOPED_FREE char *path =
		xasprintf("%s%s/accelerate/default_config.yaml", base, home ? "" : "/huggingface");
	SCOPED_BUF struct buf text = { 0 };

	if (file_read(&text, path, CONFIG_BYTES, IGNORE_ERROR) == 0)
		words_add(variables, "DSTRAIN_ACCELERATE_CONFIG=%s", buf_text(&text));
}

int variables_resolve(struct opt_texts *out, const struct job_load *load, struct error *err)
{
	const struct opt_texts *env = &load->job.params.env;

	for (size_t i = 0; i < env->count; i++) {
		const char *entry = env->values[i];
		SCOPED_FREE char *whole = NULL;

		if (!variable_is_assignment(entry)) {
			const char *value = getenv(entry);

			if (!value)
				return error_set(
					err,
					"the run needs the variable '%s', which is not set; "
					"export it, or give it a value with --env %s=VALUE",
					entry, entry);
			mask_add(value);
			whole = xasprintf("%s=%s", entry, value);
		}
		opt_texts_add(out, whole ? whole : entry);
	}
	if (job_adopts(&load->job))
		launcher_add_defaults(out);
	return 0;
}

void variables_warn(const struct job_load *load, const struct hosts *hosts)
{
	const struct opt_texts *env = &load->job.params.env;

	for (size_t i = 0; i < env->count && !load->recorded; i++)
		if (variable_is_assignment(env->values[i]))
			warn_stored_secret(env->values[i]);
	if (variable_find(env->values, env->count, "CUDA_VISIBLE_DEVICES") == env->count)
		return;
	for (const struct host *host = hosts->entries; host < hosts->entries + hosts->count; host++)
		if (host->gpus)
			log_warn("%s: ignoring CUDA_VISIBLE_DEVICES, because the host has the GPUs "
				 "[%s]",
				 host->name, host->gpus);
}

/* Local ranks and the steps of a Slurm job inherit our environment. */
static bool is_missed(const char *name, const struct hosts *hosts)
{
	for (const struct host *host = hosts->entries; host < hosts->entries + hosts->count; host++)
		if (!host->local && host->client != HOST_CLIENT_SRUN &&
		    variable_find(host->env, host->env_count, name) == host->env_count)
			return true;
	return false;
}

void variables_advise(const struct job_load *load, const struct hosts *hosts)
{
	static const char *const known[] = {
		"HF_TOKEN",
		"HF_ENDPOINT",
		"HF_HUB_OFFLINE",
		"HF_DATASETS_OFFLINE",
		"TRANSFORMERS_OFFLINE",
		"WANDB_API_KEY",
		"WANDB_MODE",
		"COMET_API_KEY",
		"MLFLOW_TRACKING_URI",
		"AWS_ACCESS_KEY_ID",
		"AWS_SECRET_ACCESS_KEY",
	};
	const struct opt_texts *env = &load->job.params.env;
	SCOPED_BUF struct buf flags = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(known) && job_has_program(&load->job); i++)
		if (getenv(known[i]) && is_missed(known[i], hosts) &&
		    variable_find(env->values, env->count, known[i]) == env->count)
			buf_addf(&flags, " --env %s", known[i]);
	if (flags.length)
		log_info("remote ranks do not inherit this machine's variables; if the program "
			 "needs them, add%s",
			 buf_text(&flags));
}
