/*
 * Models by name. Both caches keep a model in models--OWNER--MODEL/snapshots/COMMIT, and the commit
 * of the main branch in refs/main. A download becomes a snapshot only when it is complete.
 */
#include "lib/hub/hub.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/hub/model_folder.h"
#include "lib/system/cache.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define LOCK_POLL_S  0.5

enum { TOKEN_BYTES = 1 << 16 };

/* Downloaded if the model has them. */
static const char *const optional_files[] = {
	MODEL_FOLDER_TOKENIZER, "tokenizer_config.json",  "special_tokens_map.json",
	"chat_template.jinja",	"generation_config.json", "tokenizer.model",
};

/* A download in progress. */
struct snapshot {
	const struct hub_request *request;
	struct download_site site;
	char commit[COMMIT_HEX];
	char *folder;		/* receives the files */
	struct opt_texts files; /* still to download */
	uint64_t bytes, stored; /* their total size, and the part from earlier attempts */
	bool lacks_sizes;	/* the server did not report the size of every file */
};

bool hub_is_name(const char *name)
{
	const char *slash = strchr(name, '/'), *model = slash ? slash + 1 : name;

	return !name[strspn(name, ALPHANUMERIC "._-/")] && strspn(name, ALPHANUMERIC "_") &&
	       strspn(model, ALPHANUMERIC "_") && !strchr(model, '/') && !strstr(name, "..") &&
	       !strstr(name, "--");
}

/* Returns NULL for an empty variable too. */
static const char *variable(const char *name)
{
	const char *value = getenv(name);

	return value && value[0] ? value : NULL;
}

/* Returns the name of the variable that applies. */
static const char *current_or_legacy(const char *current, const char *legacy)
{
	return variable(current) || !variable(legacy) ? current : legacy;
}

static bool is_enabled(const char *name)
{
	static const char *const truths[] = { "1", "on", "yes", "true" };
	const char *value = variable(name);

	for (size_t i = 0; value && i < ARRAY_SIZE(truths); i++)
		if (strcasecmp(value, truths[i]) == 0)
			return true;
	return false;
}

/* Returns the path in the variable `override`, or else that of `name` in the directory of Hugging
 * Face's libraries, or NULL. Caller frees. */
static char *shared_path(const char *override, const char *name)
{
	static const char *const roots[][2] = { { "HF_HOME", "" },
						{ "XDG_CACHE_HOME", "/huggingface" },
						{ "HOME", "/.cache/huggingface" } };

	if (variable(override))
		return path_expand(variable(override));
	for (size_t i = 0; i < ARRAY_SIZE(roots); i++) {
		SCOPED_FREE char *root =
			variable(roots[i][0]) ? path_expand(variable(roots[i][0])) : NULL;

		if (root)
			return xasprintf("%s%s/%s", root, roots[i][1], name);
	}
	return NULL;
}

/* Returns a copy without the surrounding white space, or NULL if nothing remains. */
static char *trim_token(const char *text)
{
	static const char spaces[] = " \t\r\n";
	const char *start = text + strspn(text, spaces);
	size_t length = strlen(start);

	while (length && strchr(spaces, start[length - 1]))
		length--;
	return length ? xstrndup(start, length) : NULL;
}

const char *hub_take_token(void)
{
	static const char *const names[] = { "HF_TOKEN", "HUGGING_FACE_HUB_TOKEN" };
	static char *token;

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		if (!token && variable(names[i]))
			token = trim_token(variable(names[i]));
		unsetenv(names[i]);
	}
	return token;
}

/* Reads the file that `hf auth login` writes. Sets *token to NULL if there is none. */
static int read_token(char **token, struct error *err)
{
	SCOPED_FREE char *path = shared_path("HF_TOKEN_PATH", "token");
	SCOPED_BUF struct buf text = { .secret = true };

	if (path && file_exists(path) && !is_enabled("HF_HUB_DISABLE_IMPLICIT_TOKEN") &&
	    file_read(&text, path, TOKEN_BYTES, err) < 0)
		return -1;
	*token = trim_token(buf_text(&text));
	return 0;
}

/* Hugging Face's libraries fetch only the files that a program has used. */
static bool is_complete(const char *folder, bool needs_tokenizer)
{
	SCOPED(opt_texts_release) struct opt_texts weights = { 0 };

	return model_folder_has(folder, MODEL_FOLDER_CONFIG) &&
	       (!needs_tokenizer || model_folder_has(folder, MODEL_FOLDER_TOKENIZER)) &&
	       model_folder_weights(&weights, folder, IGNORE_ERROR) == 0;
}

static bool find_snapshot(struct hub_model *out, const char *repository, const char *commit,
			  bool needs_tokenizer)
{
	SCOPED_FREE char *ref = path_join(repository, "refs/main");
	SCOPED_FREE char *folder = NULL;
	SCOPED_BUF struct buf text = { 0 };

	if (!commit && file_read(&text, ref, COMMIT_HEX, IGNORE_ERROR) == 0 && text.length) {
		text.data[strcspn(text.data, "\n")] = '\0';
		commit = text.data;
	}
	if (!commit || !download_is_commit(commit))
		return false;
	folder = xasprintf("%s/snapshots/%s", repository, commit);
	if (!is_complete(folder, needs_tokenizer))
		return false;
	out->folder = path_absolute(folder);
	snprintf(out->commit, sizeof(out->commit), "%s", commit);
	return true;
}

static const char *remedy_for(const struct snapshot *snapshot, const struct remote_file *info)
{
	if (info->status == 404)
		return snapshot->request->commit ? "check the name and the commit"
						 : "check the name";
	if (info->status != 401 && info->status != 403)
		return "try again later";
	if (!snapshot->site.token)
		return info->is_gated
			       ? "the model is gated: request access on its page, and set HF_TOKEN"
			       : "check the name; for a private or gated model, set HF_TOKEN";
	if (info->status == 401)
		return "check the name; if the token has expired, renew it with `hf auth login` "
		       "or replace HF_TOKEN";
	if (info->is_gated)
		return "the model is gated: request access on its page with the token's account";
	return "check the name, and that the token in HF_TOKEN or Hugging Face's token file gives "
	       "access to the model";
}

static char *resource_of(const struct snapshot *snapshot, const char *file)
{
	return xasprintf("%s/resolve/%s/%s", snapshot->request->name,
			 snapshot->commit[0] ? snapshot->commit : "main", file);
}

/* Returns 1, or 0 if an optional file does not exist, or -1. */
static int describe(struct remote_file *info, const struct snapshot *snapshot, const char *file,
		    bool required, struct error *err)
{
	SCOPED_FREE char *resource = resource_of(snapshot, file);

	if (download_describe(info, &snapshot->site, resource, err) < 0)
		return -1;
	if (info->status == 200)
		return 1;
	if (info->status == 404 && !required)
		return 0;
	return error_set(
		err,
		"'%s' is not a folder, and the hub answered the request for its %s with %s; %s",
		snapshot->request->name, file, info->reason, remedy_for(snapshot, info));
}

/* Adds a file to those to download. Returns as describe does. */
static int plan_file(struct snapshot *snapshot, const char *file, bool required, struct error *err)
{
	struct remote_file info;
	int found = describe(&info, snapshot, file, required, err);
	SCOPED_FREE char *path = path_join(snapshot->folder, file);

	if (found <= 0)
		return found;
	opt_texts_add(&snapshot->files, file);
	if (info.bytes == UINT64_MAX) {
		snapshot->lacks_sizes = true;
	} else {
		snapshot->bytes += info.bytes;
		snapshot->stored += download_stored(path);
	}
	return found;
}

static int fetch_file(const struct snapshot *snapshot, const char *file, struct error *err)
{
	SCOPED_FREE char *resource = resource_of(snapshot, file);
	SCOPED_FREE char *path = path_join(snapshot->folder, file);

	return download_file(&snapshot->site, resource, path, err);
}

static int plan_weights(struct snapshot *snapshot, struct error *err)
{
	int status = plan_file(snapshot, MODEL_FOLDER_WEIGHTS, false, err);
	SCOPED(opt_texts_release) struct opt_texts shards = { 0 };

	if (status != 0)
		return status < 0 ? -1 : 0;
	status = plan_file(snapshot, MODEL_FOLDER_INDEX, false, err);
	if (status == 0)
		return error_set(err, "'%s' has no safetensors files; %s", snapshot->request->name,
				 MODEL_FOLDER_CONVERT);
	if (status < 0 || fetch_file(snapshot, MODEL_FOLDER_INDEX, err) < 0 ||
	    model_folder_shards(&shards, snapshot->folder, err) < 0)
		return -1;
	for (size_t i = 0; i < shards.count && status > 0; i++)
		status = plan_file(snapshot, shards.values[i], true, err);
	return status < 0 ? -1 : 0;
}

static int fetch_files(struct snapshot *snapshot, const char *destination, struct error *err)
{
	struct units_text total, left;

	if (dir_make(snapshot->folder, err) < 0 ||
	    fetch_file(snapshot, MODEL_FOLDER_CONFIG, err) < 0 ||
	    snapshot->request->check(snapshot->folder, err) < 0 || plan_weights(snapshot, err) < 0)
		return -1;
	for (size_t i = 0; i < ARRAY_SIZE(optional_files); i++)
		if (plan_file(snapshot, optional_files[i], false, err) < 0)
			return -1;
	total = units_show_bytes((double)snapshot->bytes);
	left = units_show_bytes((double)snapshot->bytes - (double)snapshot->stored);
	if (snapshot->lacks_sizes)
		log_info("downloading %s to '%s'", snapshot->request->name, destination);
	else if (snapshot->stored)
		log_info("downloading the remaining %s of %s (%s) to '%s'", left.text,
			 snapshot->request->name, total.text, destination);
	else
		log_info("downloading %s (%s) to '%s'", snapshot->request->name, total.text,
			 destination);
	for (size_t i = 0; i < snapshot->files.count; i++)
		if (fetch_file(snapshot, snapshot->files.values[i], err) < 0)
			return -1;
	return 0;
}

/* The caller holds the repository's lock. */
static int complete_snapshot(struct snapshot *snapshot, const char *repository, struct error *err)
{
	SCOPED_FREE char *folder = xasprintf("%s/snapshots/%s", repository, snapshot->commit);
	SCOPED_FREE char *refs = path_join(repository, "refs");
	SCOPED_FREE char *ref = path_join(refs, "main");

	snapshot->folder = xasprintf("%s.partial", folder);
	if (!is_complete(folder, false)) {
		rename(folder,
		       snapshot->folder); /* keeps the files of a damaged snapshot, if any */
		if (fetch_files(snapshot, folder, err) < 0)
			return -1;
		if (rename(snapshot->folder, folder) < 0)
			return error_set(err, "cannot create '%s': %s", folder, strerror(errno));
	}
	if (snapshot->request->commit)
		return 0;
	return dir_make(refs, err) < 0
		       ? -1
		       : file_write(ref, snapshot->commit, strlen(snapshot->commit), err);
}

static int wait_for_lock(struct lock **lock, const char *repository, struct error *err)
{
	SCOPED_FREE char *path = path_join(repository, "lock");
	int status = dir_make(repository, err) < 0 ? -1 : lock_take(lock, path, err);

	if (status == 1)
		log_info("waiting for another process that is downloading to '%s'", repository);
	while (status == 1) {
		clock_sleep(LOCK_POLL_S);
		status = stop_signal() ? error_set(err, "interrupted") : lock_take(lock, path, err);
	}
	return status;
}

static int check_site(const struct download_site *site, struct error *err)
{
	if (strncmp(site->endpoint, "https://", strlen("https://")) != 0 &&
	    strncmp(site->endpoint, "http://", strlen("http://")) != 0)
		return error_set(err, "HF_ENDPOINT must begin with https:// or http://");
	for (const char *at = site->token; at && *at; at++)
		if (*at <= ' ' || *at > '~')
			return error_set(err,
					 "the access token contains a space or a character "
					 "that is not printable ASCII; check HF_TOKEN or Hugging "
					 "Face's token file");
	return 0;
}

/* All files come from one commit, even if the branch moves during the download. */
static int pin_commit(struct snapshot *snapshot, struct error *err)
{
	struct remote_file info;

	if (snapshot->request->commit)
		snprintf(snapshot->commit, COMMIT_HEX, "%s", snapshot->request->commit);
	if (describe(&info, snapshot, MODEL_FOLDER_CONFIG, true, err) < 0)
		return -1;
	if (!snapshot->commit[0])
		memcpy(snapshot->commit, info.commit, COMMIT_HEX);
	if (!snapshot->commit[0])
		return error_set(err,
				 "the server did not report the commit of '%s'; check HF_ENDPOINT",
				 snapshot->request->name);
	return 0;
}

static int download_model(struct hub_model *out, const struct hub_request *request,
			  const char *repository, struct error *err)
{
	SCOPED_FREE char *endpoint = xstrdup(variable("HF_ENDPOINT") ? variable("HF_ENDPOINT")
								     : "https://huggingface.co");
	struct snapshot snapshot = { .request = request, .site = { endpoint, request->token } };
	struct lock *lock = NULL;
	SCOPED_FREE char *saved = NULL;
	int status = request->token ? 0 : read_token(&saved, err);

	if (saved)
		snapshot.site.token = saved;
	if (endpoint[strlen(endpoint) - 1] == '/')
		endpoint[strlen(endpoint) - 1] = '\0';
	if (status < 0 || check_site(&snapshot.site, err) < 0 || pin_commit(&snapshot, err) < 0 ||
	    wait_for_lock(&lock, repository, err) < 0 ||
	    complete_snapshot(&snapshot, repository, err) < 0)
		status = -1;
	else if (!find_snapshot(out, repository, snapshot.commit, false))
		status =
			error_set(err, "the download in '%s' is incomplete; remove it", repository);
	lock_release(lock);
	opt_texts_release(&snapshot.files);
	free(snapshot.folder);
	return status;
}

static char *cache_entry(const char *name)
{
	const char *slash = strchr(name, '/');

	return slash ? xasprintf("models--%.*s--%s", (int)(slash - name), name, slash + 1)
		     : xasprintf("models--%s", name);
}

int hub_find(struct hub_model *out, const struct hub_request *request, struct error *err)
{
	SCOPED_FREE char *entry = cache_entry(request->name);
	SCOPED_FREE char *cache =
		shared_path(current_or_legacy("HF_HUB_CACHE", "HUGGINGFACE_HUB_CACHE"), "hub");
	SCOPED_FREE char *shared = cache ? path_join(cache, entry) : NULL;
	SCOPED_FREE char *own = cache_path("models", entry, err);
	const char *offline = current_or_legacy("HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE");
	const char *commit = request->commit;

	if (commit && !download_is_commit(commit))
		return error_set(err,
				 "the commit '%s' does not consist of 40 or 64 hexadecimal digits",
				 commit);
	if ((shared && find_snapshot(out, shared, commit, true)) ||
	    (own && find_snapshot(out, own, commit, false)))
		return 0;
	if (!request->offline && !is_enabled(offline))
		return own ? download_model(out, request, own, err) : -1;
	if (shared && find_snapshot(out, shared, commit, false))
		return 0;
	return error_set(err,
			 "'%s' is neither a folder nor a cached model; to download it, "
			 "unset %s",
			 request->name, offline);
}
