/* Finds out where the files of a backup are, and which generations are safe or obsolete. */
#include "lib/provision/backup/backup_survey.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/hosts.h"
#include "lib/protocol/output_names.h"
#include "lib/rundir/layout.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/clock.h"
#include "lib/system/fanout.h"
#include "lib/system/log.h"

#define SURVEY_S 60.0 /* a copy that is lost without any other sign is noticed within this time */
#define DOWN_S	 10.0

struct inventory {
	struct backup *backup;
	struct output_client *clients; /* [count] */
	struct output_files unused;
};

struct output_client backup_client(struct backup *backup, const struct backup_host *host)
{
	return (struct output_client){ .session = &host->session,
				       .root = host->root,
				       .aside = "",
				       .store = host->session.cache_dir,
				       .stop = &backup->stop };
}

bool backup_host_has(const struct backup_host *host, const struct output_file *file)
{
	const struct output_file *object = output_files_find(&host->objects, file->digest);

	return object && object->size == file->size;
}

size_t backup_holders(const struct backup *backup, const struct output_file *file, size_t *last)
{
	size_t count = 0;

	for (size_t i = 0; i < backup->count; i++) {
		if (!backup_host_has(&backup->hosts[i], file))
			continue;
		count++;
		if (last)
			*last = i;
	}
	return count;
}

bool backup_can_get(const struct backup *backup, const struct output_file *file)
{
	return json_get(backup->here, file->digest) || backup_holders(backup, file, NULL);
}

struct generation *backup_whole(const struct backup *backup, uint64_t number)
{
	struct generation *found = NULL;

	for (size_t i = 0; i < backup->catalog.count && !(found && found->number == number); i++)
		if (backup->catalog.entries[i].is_whole)
			found = &backup->catalog.entries[i];
	return found;
}

/* The optional files of one kind are of no use unless their checkpoint has all of them. */
struct output_files backup_available(const struct backup *backup,
				     const struct generation *generation)
{
	struct output_files files = output_files_copy(&generation->files);

	for (struct output_file *file = files.entries; file < files.entries + files.count; file++) {
		file->flags &= ~(uint32_t)OUTPUT_SHARES;
		if (catalog_is_home(&backup->catalog, file))
			file->flags |= OUTPUT_SHARES;
		if (!(file->flags & BACKUP_OPTIONAL) || file->flags & OUTPUT_GONE ||
		    !generation->is_surveyed || backup_can_get(backup, file))
			continue;
		file->flags |= OUTPUT_GONE;
		for (size_t i = 0; i < files.count; i++)
			if (files.entries[i].flags & file->flags & BACKUP_OPTIONAL &&
			    output_same_checkpoint(files.entries[i].name, file->name))
				files.entries[i].flags |= OUTPUT_GONE;
	}
	output_files_omit(&files, OUTPUT_GONE);
	return files;
}

void backup_condemn(struct backup *backup, const struct output_files *files)
{
	for (size_t i = 0; i < files->count; i++)
		if (files->entries[i].digest[0])
			json_add_bool(backup->garbage, files->entries[i].digest, true);
}

static void find_places(const struct backup *backup, struct generation *generation)
{
	const char *self = backup->env.coordinator ? backup->env.coordinator : SAFE_COPY_HERE;
	const struct output_files *files = &generation->files;

	opt_texts_release(&generation->places);
	for (const struct backup_host *host = backup->hosts; host < backup->hosts + backup->count;
	     host++) {
		bool holds = false;

		for (size_t i = 0; i < files->count && !holds; i++)
			holds = !(files->entries[i].flags & (BACKUP_OPTIONAL | OUTPUT_LOOSE)) &&
				backup_host_has(host, &files->entries[i]);
		if (holds && strcmp(host->session.host->name, self) != 0)
			opt_texts_add(&generation->places, host->session.host->name);
	}
	if (generation->is_home || generation->places.count < 2)
		opt_texts_add(&generation->places, self);
}

static void assess(const struct backup *backup, struct generation *generation)
{
	generation->is_whole = generation->is_safe = generation->is_home = true;
	generation->is_surveyed = true;
	for (size_t i = 0; i < generation->files.count; i++) {
		const struct output_file *file = &generation->files.entries[i];

		if (file->flags & BACKUP_OPTIONAL)
			continue;
		generation->is_whole &= backup_can_get(backup, file);
		generation->is_home &= catalog_is_home(&backup->catalog, file);
		generation->is_safe &= json_get(backup->here, file->digest) ||
				       backup_holders(backup, file, NULL) > 1;
	}
	if (generation->is_safe)
		find_places(backup, generation);
}

static void list_here(struct backup *backup)
{
	SCOPED(output_files_release) struct output_files objects = { 0 };
	struct catalog *catalog = &backup->catalog;

	json_free(backup->here);
	backup->here = json_object_new();
	catalog_verify(catalog);
	for (size_t i = 0; i < catalog->home.count; i++) {
		SCOPED_FREE char *path = catalog_home_path(catalog, catalog->home.entries[i].name);

		json_add_text(backup->here, catalog->home.entries[i].digest, path);
	}
	backup_store_list(&objects, catalog->store);
	for (size_t i = 0; i < objects.count; i++) {
		SCOPED_FREE char *path =
			backup_store_object(catalog->store, objects.entries[i].name);

		json_add_text(backup->here, objects.entries[i].name, path);
	}
}

void backup_assess(struct backup *backup, uint64_t newest)
{
	list_here(backup);
	for (size_t i = 0; i < backup->catalog.count; i++)
		if (backup->catalog.entries[i].number <= newest)
			assess(backup, &backup->catalog.entries[i]);
}

/* Keeps the generations in transit, and the newest of each kind: any, whole, safe now, safe before
 * a host became unreachable, and on this machine. The last kind needs no objects. */
static void retire(struct backup *backup, struct json *used)
{
	bool whole = false, safe = false, placed = false, home = false;
	struct catalog *catalog = &backup->catalog;

	for (size_t i = catalog->count; i-- > 0;) {
		const struct generation *it = &catalog->entries[i];
		bool is_used = i + 1 == catalog->count || (it->is_whole && !whole) ||
			       (it->is_safe && !safe) || (it->places.count && !placed) ||
			       it->number == backup->near.number ||
			       it->number == backup->far.number;
		bool stays = is_used || (it->is_home && !home);

		whole |= it->is_whole && it->is_surveyed;
		safe |= it->is_safe;
		placed |= it->places.count > 0;
		home |= it->is_home;
		for (size_t k = 0; is_used && k < it->files.count; k++)
			json_add_bool(used, it->files.entries[k].digest, true);
		if (!is_used)
			backup_condemn(backup, &it->files);
		if (!stays)
			catalog_remove(catalog, i);
	}
}

static const struct generation *newest_safe(const struct backup *backup, bool at_home)
{
	for (size_t i = backup->catalog.count; i-- > 0;)
		if (at_home ? backup->catalog.entries[i].is_home
			    : backup->catalog.entries[i].is_safe)
			return &backup->catalog.entries[i];
	return NULL;
}

void backup_explain(const struct backup *backup, struct error *out)
{
	const struct error *causes[] = { &backup->unrecorded, &backup->delay, &backup->near.problem,
					 &backup->far.problem };
	const struct generation *safe = newest_safe(backup, false);

	error_set(out, "the copies are slow");
	for (size_t i = ARRAY_SIZE(causes); i-- > 0;)
		if (causes[i]->text[0])
			*out = *causes[i];
	if (safe && safe->name[0])
		error_prefix(out, "newer work than '%s' has had no safe copy for %s", safe->name,
			     units_show_seconds(round(backup->warned_s)).text);
	else
		error_prefix(out, "the run's work has had no safe copy for %s",
			     units_show_seconds(round(backup->warned_s)).text);
}

void backup_publish(const struct backup *backup)
{
	const struct generation *safe = newest_safe(backup, false),
				*home = newest_safe(backup, true);
	SCOPED_FREE char *name = xasprintf(RUNDIR_BACKUP, (int)backup->env.kind);
	SCOPED_JSON struct json *json = json_object_new();
	struct error warning;

	if (backup->unrecorded.text[0] || (!backup->catalog.count && backup->unsafe_since == 0))
		return;
	if (safe && output_files_bytes(&safe->files, BACKUP_OPTIONAL)) {
		json_add_text(json, "name", safe->name);
		json_add_real(json, "time", safe->time);
		json_add_texts(json, "places", safe->places.values, safe->places.count);
	}
	if (home)
		json_add_real(json, "home_time", home->time);
	backup_explain(backup, &warning);
	if (backup->warned_s > 0)
		json_add_text(json, "warning", warning.text);
	run_file_write_json(backup->env.run_dir, name, json, IGNORE_ERROR);
}

static void update_risk(struct backup *backup)
{
	const struct generation *safe = newest_safe(backup, false);
	const struct catalog *catalog = &backup->catalog;
	double latest = catalog->count ? catalog->entries[catalog->count - 1].time : 0;

	if (backup->unrecorded.text[0] || !catalog->count)
		return;
	if (safe && safe->time == latest && !backup->delay.text[0])
		backup->unsafe_since = backup->warned_s = 0;
	else if (backup->unsafe_since == 0)
		backup->unsafe_since = clock_wall();
	else if (safe)
		backup->unsafe_since = fmax(backup->unsafe_since, safe->time);
}

/* A file that is being frozen may have the digest of an unused one. Objects also stay while the
 * stored catalog may refer to them. */
static void conclude(struct backup *backup, uint64_t newest, struct output_files *unused)
{
	SCOPED_JSON struct json *used = json_object_new();

	backup_assess(backup, newest);
	retire(backup, used);
	backup->unrecorded.text[0] = '\0';
	backup->sweeps = (!backup->catalog.count ||
			  catalog_save(&backup->catalog, &backup->unrecorded) == 0) &&
			 backup->freezes == 0;
	update_risk(backup);
	backup_publish(backup);
	for (const char *key; backup->sweeps && (key = json_next_key(backup->garbage, NULL));) {
		SCOPED_FREE char *digest = xstrdup(key);

		json_remove(backup->garbage, digest);
		if (json_get(used, digest))
			continue;
		output_files_add(unused, &(struct output_file){ .name = digest });
		backup_store_drop(backup->catalog.store, digest);
	}
}

static int list_store(void *arg, size_t i, struct error *err)
{
	struct inventory *inventory = arg;
	struct backup *backup = inventory->backup;
	struct backup_host *host = &backup->hosts[i];
	struct output_files objects = { 0 };

	if (clock_now() >= host->down_until &&
	    output_client_call(&inventory->clients[i], OUTPUT_STOCK, &inventory->unused, &objects,
			       err) < 0) {
		output_files_release(&objects);
		if (backup->stop)
			return 0;
		log_debug("%s: cannot list the saved files: %s", host->session.host->name,
			  err->text);
		host->down_until = clock_now() + DOWN_S;
	}
	pthread_mutex_lock(&backup->lock);
	output_files_release(&host->objects);
	host->objects = objects;
	pthread_mutex_unlock(&backup->lock);
	return 0;
}

static void list_stores(struct inventory *inventory)
{
	struct backup *backup = inventory->backup;

	pthread_mutex_unlock(&backup->lock);
	fanout_all(backup->count, backup->env.width, list_store, inventory, NULL, IGNORE_ERROR);
	pthread_mutex_lock(&backup->lock);
}

static void survey_locked(struct backup *backup)
{
	const struct catalog *catalog = &backup->catalog;
	uint64_t newest = catalog->count ? catalog->entries[catalog->count - 1].number : 0;
	SCOPED_FREE struct output_client *clients = xcalloc(backup->count, sizeof(*clients));
	struct inventory inventory = { backup, .clients = clients };

	backup->surveyed = clock_now();
	backup->surveys++;
	for (size_t i = 0; i < backup->count; i++)
		clients[i] = backup_client(backup, &backup->hosts[i]);
	if (catalog->count || json_size(backup->garbage))
		list_stores(&inventory);
	if (!backup->stop)
		conclude(backup, newest, &inventory.unused);
	if (inventory.unused.count)
		list_stores(&inventory);
	backup->sweeps = false;
	backup->surveys++;
	for (size_t i = 0; i < backup->count; i++)
		output_client_close(&clients[i]);
	output_files_release(&inventory.unused);
}

void backup_survey(struct backup *backup)
{
	pthread_mutex_lock(&backup->surveying);
	pthread_mutex_lock(&backup->lock);
	if (backup->surveyed == 0 || clock_now() > backup->surveyed + SURVEY_S)
		survey_locked(backup);
	pthread_mutex_unlock(&backup->lock);
	pthread_mutex_unlock(&backup->surveying);
}
