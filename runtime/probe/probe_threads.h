/*
 * Runs this rank's endpoints of the flows and pings in a measurement step. A flow uses all streams
 * to its peer, with one thread each. The sender sends only the messages that the receiver has
 * requested, some in advance, so a flow ends with nothing in flight.
 */
#ifndef DSTRAIN_RUNTIME_PROBE_PROBE_THREADS_H
#define DSTRAIN_RUNTIME_PROBE_PROBE_THREADS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/survey/survey.h"
#include "runtime/probe/probe_flow.h"

struct error;
struct probe_threads;

/* Starts this rank's part; borrows `step` and its flows until probe_threads_end. `number`
 * identifies the step. */
struct probe_threads *probe_threads_begin(const struct probe_site *site,
					  const struct survey_step *step, uint32_t number);
/* Blocks until the rates of all flows received here are ready; the flows continue. */
int probe_threads_wait_ready(struct probe_threads *threads, struct error *err);
/* Ends the flows, waits for the pings and frees the threads. Sets the results [step->count] that
 * this rank measured, and adds the bytes received here to *bytes. */
int probe_threads_end(struct probe_threads *threads, struct survey_result *results, double *bytes,
		      struct error *err);

/* The rank that measures a flow. */
int probe_threads_measuring_rank(const struct survey_step *step, size_t flow);

#endif
