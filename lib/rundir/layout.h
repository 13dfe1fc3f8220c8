/* The files of a run directory, as documented in dstrain-rundir(5). No other file spells them. */
#ifndef DSTRAIN_LIB_RUNDIR_LAYOUT_H
#define DSTRAIN_LIB_RUNDIR_LAYOUT_H

#include "lib/metrics/metrics.h"

/* The definition of the run. */
#define RUNDIR_RECIPE	   "recipe.yaml"
#define RUNDIR_HOSTS	   "hosts.yaml"
#define RUNDIR_INPUTS	   "inputs.json"
#define RUNDIR_CENSUS	   "census.json"
#define RUNDIR_TOKENS	   "tokens"		 /* see data_format.store */
#define RUNDIR_TEMPLATE	   "chat_template.jinja" /* a copy of data.template */
#define RUNDIR_LINKS	   "links.json"
#define RUNDIR_PLAN	   "plan.json"
#define RUNDIR_DIAGRAM	   "network.txt"  /* the racks and groups, for `dstrain status` */
#define RUNDIR_ELASTIC	   "elastic.json" /* options of an elastic run */
#define RUNDIR_POOL	   "pool.yaml"	  /* all of its hosts, including excluded ones */
#define RUNDIR_FORMER	   "former.yaml" /* its hosts before the last resize, if it is unattended */
#define RUNDIR_SNAPSHOTS   "snapshots"	 /* see lib/provision/code_snapshot.h */
#define RUNDIR_ENVIRONMENT "environment" /* see lib/provision/environment/home.py */

/* Its results. */
#define RUNDIR_CHECKPOINTS "checkpoints"
#define RUNDIR_METRICS	   METRICS_FILE
#define RUNDIR_RANK_TIMES  "ranks.jsonl"
#define RUNDIR_RESULT	   "result.json"
#define RUNDIR_PRIVACY	   "privacy.json" /* the privacy loss of all attempts */
#define RUNDIR_LOGS	   "logs"
#define RUNDIR_LOG	   RUNDIR_LOGS "/orchestrator.log"
#define RUNDIR_RANK_LOG	   RUNDIR_LOGS "/rank-%u.log" /* a format for the rank number */

/* The files of its program. */
#define RUNDIR_OUTPUTS	 "outputs"
#define RUNDIR_PARTIAL	 "outputs.partial"
#define RUNDIR_OVERRULED "outputs.hosts"
#define RUNDIR_LEFT	 "outputs.left"
#define RUNDIR_WORK	 "work"
#define RUNDIR_FINISHED	 "finished"
#define RUNDIR_STARTS	 RUNDIR_WORK "/starts" /* how often the command has started */

/* Formats for enum backup_kind; see lib/provision/backup/backup.h. */
#define RUNDIR_GENERATIONS RUNDIR_WORK "/generations.%d"
#define RUNDIR_SAVED	   RUNDIR_WORK "/saved.%d"
#define RUNDIR_BACKUP	   RUNDIR_WORK "/backup.%d.json"

/* Checkpoints from the hosts' stores; see lib/orchestrator/stores.h. */
#define RUNDIR_ARRIVED	 RUNDIR_WORK "/arrived"
#define RUNDIR_INSTALLED RUNDIR_WORK "/arrived.json"

/* Its processes. */
#define RUNDIR_LOCK    "lock" /* the modification time is the creation time of the run */
#define RUNDIR_SOCKET  "socket"
#define RUNDIR_ORPHANS "orphans.json" /* exists while workers may outlive the orchestrator */

/* An unattended run; see cmd/unattended/services.h. */
#define RUNDIR_UNATTENDED      "unattended.json" /* its latest handover */
#define RUNDIR_COORDINATOR_LOG RUNDIR_LOGS "/coordinator.log"
#define RUNDIR_ENDING	       RUNDIR_WORK "/ending.json" /* the coordinator's advice to this machine */

#endif
