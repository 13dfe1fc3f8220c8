/*
 * Backs up a program's output files (lib/provision/backup/backup.h), and restores them to the hosts
 * before it starts again. The run directory has:
 *   outputs/          the copies
 *   outputs.partial/  files that may be half-written; never restored
 *   outputs.hosts/    other hosts' versions of files in outputs/; never restored
 *   outputs.left      lists the files that stay on the hosts, because they exceed the limit
 *   work/outputs      the hosts of the latest start, and the versions of their files
 */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUTS_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/provision/outputs/output_round.h"

struct alerts;
struct control_server;
struct error;
struct host_sessions;
struct json;
struct opt_texts;
struct outputs;
struct provision_files;

/* All borrowed until outputs_free. */
struct outputs_env {
	const struct opt_texts *patterns; /* none: all files, up to `limit` bytes */
	uint64_t limit;			  /* 0 with patterns */
	const struct opt_texts *command;  /* of the program; may be empty */
	/* Without patterns: true if a changed file on this machine is no output. */
	bool (*is_users)(const void *arg, const char *name);
	const void *arg;
	const char *run_dir;
	const char *directory;		     /* of the program on this machine */
	const char *work_id;		     /* see workdir.h */
	double every_s;			     /* interval of collections; 0: only at the end */
	double grace_s;			     /* --grace; 0: not given */
	size_t width;			     /* hosts served in parallel */
	struct alerts *alerts;		     /* may be NULL */
	const struct provision_files *files; /* this and the next: see struct backup_env */
	const char *coordinator;
	bool shares; /* ranks that train fetch the files that they open from each other */
	bool resumes;
	bool allows_older; /* a resume may start without the last safe copy */
};

struct outputs *outputs_new(const struct outputs_env *env);
/* Before the workers start: collects what the last collection missed on these hosts, restores the
 * outputs, and begins to collect periodically. Borrows the sessions until outputs_end. Returns the
 * number of hosts that failed, as provision_hosts does. */
size_t outputs_begin(struct outputs *outputs, struct host_sessions *sessions, int *status,
		     struct error *errors);
/* True after outputs_begin if the program has completed before, and must not start. May be NULL. */
bool outputs_only_collect(const struct outputs *outputs);
/* Call it often on the main thread, with the last step that the program has reported. */
void outputs_poll(struct outputs *outputs, uint64_t step);
/* After the workers have exited: freezes the outputs, while serving `server`. A further signal
 * cancels that. Does nothing unless outputs_begin succeeded. A long wait logs `cause`, if any. */
void outputs_end(struct outputs *outputs, enum output_moment moment, const char *cause,
		 struct control_server *server);
/* True if the program has ended early with large outputs, which stay on the hosts for its next
 * start. That start need not wait for outputs_finish. Accepts NULL. */
bool outputs_stay(const struct outputs *outputs);
/* Waits until the outputs are on this machine, and sets
 * `is_collected` for the hosts whose directories are no longer needed. */
void outputs_finish(struct outputs *outputs, const struct host_sessions *sessions,
		    struct control_server *server);
void outputs_add_collected(const struct outputs *outputs, struct json *to); /* by their names */
/* At the end of the run, logs where the outputs are, unless a summary will say so. Fails if the
 * last collection missed any. */
int outputs_report(const struct outputs *outputs, bool has_summary, struct error *err);
/* Adds `outputs` to the result of the run, if there are any. */
void outputs_add_result(const struct outputs *outputs, struct json *result);
const struct backup *outputs_backup(const struct outputs *outputs);
void outputs_free(struct outputs *outputs); /* accepts NULL */

#endif
