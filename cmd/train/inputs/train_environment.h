/* Applies a recipe's `environment` key, for the commands that run or check the user's program. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_ENVIRONMENT_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_ENVIRONMENT_H

struct environment;
struct error;
struct hosts;
struct job_load;
struct json;
struct inputs_env;

/* Resolves the environment of a run, or loads that of a resumed run. */
int train_environment_select(const struct inputs_env *env, struct error *err);
/* Resolves an environment that hosts describe instead of building it. */
int train_environment_preview(struct environment *out, const struct job_load *load,
			      const struct hosts *hosts, struct error *err);
/* Builds the environment on this machine, and activates it for this process. `run_dir` has the
 * lock; it may be NULL. */
int train_environment_enter(const struct job_load *load, const char *run_dir, struct error *err);

/* Both describe the environment for --dry-run, if there is one. */
void train_environment_print(const struct environment *environment, const struct hosts *hosts);
void train_environment_add_json(const struct environment *environment, struct json *to);

#endif
