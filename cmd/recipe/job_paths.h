/* Finds the files that a recipe names. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_PATHS_H
#define DSTRAIN_CMD_RECIPE_JOB_PATHS_H

struct job_load;

/* Expands patterns and folders, and makes all paths absolute, in load->job and load->resolved. Adds
 * missing files to load->problems. */
void job_paths_resolve(struct job_load *load);
/* Replaces a relative path that does not exist with one that starts at the recipe, if that exists.
 */
void job_paths_try_recipe_directory(char **path, const char *recipe);
/* Returns the file that RUNDIR_SNAPSHOT names if it holds a snapshot, otherwise NULL. */
const char *job_paths_packed_snapshot(void);

#endif
