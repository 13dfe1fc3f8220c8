/* The commands for users. Each has its own file and a row in cmd/main.c. */
#ifndef DSTRAIN_CMD_COMMANDS_H
#define DSTRAIN_CMD_COMMANDS_H

#include "cmd/cli/cmd.h"

extern const struct command attach_command, bench_command, check_command, ckpt_command,
	clean_command, compare_command, completion_command, eval_command, export_command,
	hosts_command, init_command, list_command, logs_command, plan_command, predict_command,
	probe_command, ps_command, queue_command, report_command, resize_command, resume_command,
	run_command, sample_command, simulate_command, status_command, stop_command, sweep_command;

extern const struct command *const commands[]; /* NULL-terminated */

extern const struct command follow_command;   /* internal; see recover_find */
extern const struct command watchdog_command; /* internal */

struct follow;
struct train_flags;

/* Resumes an unattended run for as long as follow->again is set, and releases `follow`. Returns the
 * last exit status, which is at first `status`. */
int resume_again(struct follow *follow, const struct train_flags *flags, int status);

#endif
