/*
 * The hosts of an elastic run (--ranks), and the weights that their workers hold. When a host is
 * lost, returns, or is added by a resize, the workers leave their view (lib/protocol/view.h) and
 * keep their state for the next view. lib/elastic/driver.h decides the next action.
 */
#ifndef DSTRAIN_CMD_TRAIN_ELASTIC_ELASTIC_H
#define DSTRAIN_CMD_TRAIN_ELASTIC_ELASTIC_H

#include <stdbool.h>
#include <stdint.h>

struct attempt;
struct driver_facts;
struct elastic;
struct error;
struct hosts;
struct json;
struct launch;
struct train;

/* Takes ownership of the hosts, sets train->elastic and train->pool, and leaves the initial hosts
 * in train->hosts. Any error is a usage error. */
int elastic_open(struct train *train, struct error *err);

/* Call once the run is open. Records the run and checks whether the hosts' owners need them.
 * Returns true if workers of the previous orchestrator may be waiting. */
bool elastic_begin(struct elastic *elastic);
/* Takes the request's "ranks", other hosts, or both. `hosts` may be empty.
 * On success, moves `hosts`. `only_names` is as in members_complete. */
int elastic_change(struct elastic *elastic, const struct json *request, struct hosts *hosts,
		   bool only_names, struct error *err);
/* Fills in the facts. `shortage` receives the reason if too few ranks can train. */
void elastic_observe(struct elastic *elastic, struct driver_facts *facts, struct error *shortage);
/* Chooses the hosts and the initial state of the next attempt. */
void elastic_prepare(struct elastic *elastic, bool inherits);
/* Logs and records why another attempt follows this one. `why`: a logged reason, or NULL. */
void elastic_retry(struct elastic *elastic, struct attempt *attempt, const char *why);
void elastic_adopt(struct elastic *elastic); /* DRIVER_ADOPT */
/* `abandoned`: workers on hosts that cannot be reached may still hold weights. */
void elastic_end(struct elastic *elastic, bool abandoned);

/* Adds the settings that are specific to elastic runs. */
void elastic_launch(struct elastic *elastic, struct launch *launch);
/* Adds the membership history and the lost hosts to a status or result. */
void elastic_add_status(void *elastic, struct json *to);
void elastic_free(struct elastic *elastic); /* also frees train->hosts; accepts NULL */

#endif
