/* Statistics of one step's vectors, which adaptive schemes use in the next step. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_MOMENTS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_MOMENTS_H

#include <stddef.h>

struct compress_step;

struct moments {
	size_t count;
	double squares, largest; /* sum of squares and maximum of this rank's vectors */
	double mean_squares;	 /* sum of squares of the means over ranks */
	int ranks;		 /* ranks in those means; 0: no means */
};

/* Floats stored with a scheme's state, so that a resumed run adapts identically. */
enum { MOMENTS_KEPT = 5 };

/* Adds scale * x[count], this rank's vector. */
void moments_add(struct moments *moments, double scale, const float *x, size_t count);
/* Adds scale * x[count], the mean over `ranks` ranks. */
void moments_add_mean(struct moments *moments, int ranks, double scale, const float *x,
		      size_t count);
/* Moves the moments to kept[MOMENTS_KEPT]. Does nothing if no vector was added. */
void moments_store(struct moments *moments, float *kept);
void moments_load(const float *kept, struct compress_step *step);

#endif
