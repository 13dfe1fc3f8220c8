/*
 * The hosts of an elastic run (--ranks), and the weights that their workers hold. When a host is
 * lost, returns, or is added by hand, the workers leave their view (lib/protocol/view.h) and keep
 * their state for the next one. lib/elastic/driver.h decides what follows.
 */
#ifndef DSTRAIN_CMD_TRAIN_ELASTIC_H
#define DSTRAIN_CMD_TRAIN_ELASTIC_H

#include <stdbool.h>
#include <stdint.h>

#define ELASTIC_HOSTS "pool.yaml" /* in the run directory: all hosts, those left out, too */

struct attempt;
struct driver_facts;
struct elastic;
struct error;
struct json;
struct launch;
struct supervise_elastic;
struct train;

/* Once the hosts are known, which it takes: sets train->elastic, and leaves the hosts to begin with
 * in train->hosts. An error is the user's. */
int elastic_open(struct train *train, struct error *err);
bool elastic_remote(const struct elastic *elastic);   /* as hosts_remote, of all and former hosts */
uint32_t elastic_most(const struct elastic *elastic); /* ranks, if all hosts took part */

/* Once the run is open: records it, and asks the hosts' owners. True if workers of its last
 * orchestrator may be waiting. */
bool elastic_begin(struct elastic *elastic);
/* Completes the facts; `shortage` gets the reason if too few ranks can train. */
void elastic_observe(struct elastic *elastic, struct driver_facts *facts, struct error *shortage);
/* Chooses the hosts, the initial state and the plan of the next attempt. Returns as
 * train_plan_renew. */
int elastic_prepare(struct elastic *elastic, bool inherits);
/* Logs and records why another attempt follows this one. */
void elastic_retry(struct elastic *elastic, struct attempt *attempt);
void elastic_adopt(struct elastic *elastic);				/* DRIVER_ADOPT */
void elastic_save(struct elastic *elastic, uint64_t step, bool failed); /* DRIVER_SAVE */
/* `abandoned`: workers on hosts that cannot be reached may still hold weights. */
void elastic_end(struct elastic *elastic, bool abandoned);

const struct supervise_elastic *elastic_hooks(const struct elastic *elastic);
/* Adds what makes the launch of a view differ from that of another run. */
void elastic_launch(struct elastic *elastic, struct launch *launch);
/* Adds who trained when, and who is lost. */
void elastic_tell(const struct elastic *elastic, struct json *to);
void elastic_free(struct elastic *elastic); /* with train->hosts; may be NULL */

#endif
