/* State that a resumed run recovers from the rows that earlier attempts left in metrics.jsonl. */
#ifndef DSTRAIN_LIB_RUNDIR_HISTORY_H
#define DSTRAIN_LIB_RUNDIR_HISTORY_H

#include <stdint.h>

struct json;

/* Rows are owned; NULL: there is no such row. */
struct history {
	struct json *last_step;
	struct json *initial; /* evaluation before the first step */
	struct json *model;   /* evaluation of the best step, or else the last evaluation */
	double first_loss;    /* mean of the first RISE_BLOCK steps; 0: they have no loss */
};

/* `best_step` is 0 if there is none. A missing file has no rows. */
struct history history_read(const char *dir, uint64_t best_step);
void history_release(struct history *history);

#endif
