/* Reads and writes the files of a run directory, by their names in layout.h. */
#ifndef DSTRAIN_LIB_RUNDIR_RUN_FILE_H
#define DSTRAIN_LIB_RUNDIR_RUN_FILE_H

#include <stdbool.h>

#include "lib/rundir/layout.h"

struct error;
struct hosts;
struct json;
struct settings;

bool run_file_exists(const char *dir, const char *name);
void run_file_remove(const char *dir, const char *name);
/* Returns NULL if the file is missing or invalid. Caller frees. */
struct json *run_file_json(const char *dir, const char *name);
int run_file_write_json(const char *dir, const char *name, const struct json *json,
			struct error *err);
/* Reads as much of the recipe as can be parsed, without checking it. Returns false on errors. */
bool run_file_recipe(struct settings *out, const char *dir);
/* Reads RUNDIR_HOSTS or RUNDIR_POOL, like hosts_load_stored. */
int run_file_hosts(struct hosts *out, const char *dir, const char *name, struct error *err);

#endif
