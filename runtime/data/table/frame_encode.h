/* Writes the rows of frames to the cache file, as the samples of datasets. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ENCODE_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ENCODE_H

struct dataset;
struct error;
struct frame;
struct schema_table;
struct targets;

struct frame_encoding {
	const struct schema_table *schema;
	const struct targets *targets;
	struct frame_output {
		const struct frame *frame; /* NULL: the split is not wanted */
		float *classes;		   /* from targets_map_classes */
		struct dataset *out;
	} splits[2];
};

/* The arrays of the datasets point into cache_output(). Splits of the same rows take one pass. */
int frame_encode(const struct frame_encoding *encoding, struct error *err);

#endif
