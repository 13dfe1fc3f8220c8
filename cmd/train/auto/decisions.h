/* The history of a run with `--auto`: its decisions, with the hosts that they were made for. */
#ifndef DSTRAIN_CMD_TRAIN_AUTO_DECISIONS_H
#define DSTRAIN_CMD_TRAIN_AUTO_DECISIONS_H

#include "lib/plan/choice.h"

struct decision {
	struct choice choice;
	char **hosts;	/* [choice.world] host of each rank; owned */
	bool diverged;	/* training diverged, and only choice.most applies */
	bool returns;	/* hosts that were left out train again; only choice.most applies */
	bool restarted; /* the workers were restarted for it, after `restart_step` steps */
	uint64_t restart_step;
};

/* In ascending order of steps. Zeroed is valid. */
struct decisions {
	struct decision *entries;
	size_t count;
};

/* Returns exact sums, without predictions. Its texts are borrowed. */
struct choice decision_exact(uint64_t step, size_t world, enum choice_level most);
/* True if the decision takes effect by restarting the workers. */
bool decision_restarts(const struct decision *decision);
/* True if the decision was made for these hosts, `hosts` [world]. */
bool decision_is_for(const struct decision *decision, char *const *hosts, size_t world);
/* True if choice.keeps has all ranks of some hosts, and none of the others, which must exist. */
bool decision_keeps_hosts(const struct decision *decision);
/* `groups`: include the groups, which can be large. The caller frees the result. */
struct json *decision_json(const struct decision *decision, bool groups);

/* Copies `choice` and `hosts` [choice->world]. The result is valid until the next change. */
struct decision *decisions_add(struct decisions *decisions, const struct choice *choice,
			       char *const *hosts);
struct decision *decisions_last(const struct decisions *decisions); /* NULL: there is none */
/* Logs the last decision in one short line, unless it repeats the summary of the one before. */
void decisions_log(const struct decisions *decisions);
void decisions_remove(struct decisions *decisions, struct decision *decision);
/* Drops the decisions that take effect after more than `step` steps. */
void decisions_trim(struct decisions *decisions, uint64_t step);
struct json *decisions_json(const struct decisions *decisions, bool groups);
/* Appends the decisions of an untrusted array whose step is at least `first_step`. */
int decisions_read(struct decisions *decisions, const struct json *array, uint64_t first_step,
		   struct error *err);
void decisions_release(struct decisions *decisions);

#endif
