/* JSON messages between the orchestrator and the rank that leads a survey. */
#ifndef DSTRAIN_LIB_SURVEY_SURVEY_TEXT_H
#define DSTRAIN_LIB_SURVEY_SURVEY_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/links/links.h"
#include "lib/survey/survey.h"

struct buf;
struct error;
struct json;

/* Prints the parameters of a survey of `hosts` hosts, for control_plan.probe. `slots` has the
 * number of training ranks per host, for trial steps, and may be NULL. */
void survey_params_print(const struct survey_params *params, const size_t *slots, size_t hosts,
			 struct buf *out);
/* `groups` is the caller's array [hosts] for params->groups; the caller frees its strings. */
int survey_params_parse(struct survey_params *params, char **groups, size_t hosts, const char *text,
			struct error *err);

/* Caller frees; NULL: no trial steps. */
size_t *survey_slots_parse(const char *text, size_t hosts);

/* Progress of a survey, the contents of a SURVEY frame. Zeroed is valid. */
struct survey_report {
	char *why;	       /* the next measurement, owned; NULL: the survey is complete */
	double done_s, left_s; /* elapsed, and estimated remaining time */
	size_t steps, flows;   /* numbers so far */
	double bytes;	       /* payload sent so far */
	bool has_links;	       /* only some reports have them */
	struct links links;    /* results so far; owned */
	int *streams;	       /* [hosts * hosts] see survey_streams; sent with the links; owned */
	bool searched;	       /* see survey_searched */
	char *outline;	       /* a script's tensors, from a trial run; owned; NULL: unknown */
};

/* A row for each sender. Caller frees. */
struct json *survey_streams_json(const int *streams, size_t hosts);
/* `links` and `streams` replace those of the report. If `links` is NULL, both are omitted. */
void survey_report_print(const struct survey_report *report, const struct links *links,
			 const int *streams, struct buf *out);
int survey_report_parse(struct survey_report *out, const char *text, struct error *err);
void survey_report_release(struct survey_report *report);

#endif
