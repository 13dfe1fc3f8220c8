/* Chooses the files from which a sample of a table is read. */
#include "runtime/data/table/syntax/table_sample.h"

#include <math.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/file.h"
#include "runtime/data/text/arrow_file.h"

enum { FEWEST_FILES = 16, MOST_FILES = 128 };

double table_sample_total_bytes(const struct opt_texts *paths)
{
	struct error ignored; /* reading the file reports it */
	double total = 0;
	uint64_t bytes;

	for (size_t i = 0; i < paths->count; i++)
		if (file_size(&bytes, paths->values[i], &ignored) == 0)
			total += (double)bytes;
	return total;
}

int table_sample_choose(struct table_sample *out, const struct opt_texts *paths, size_t bytes,
			struct error *err)
{
	double total = table_sample_total_bytes(paths);
	bool large = total > (double)bytes;
	double files = (double)paths->count,
	       fitting = large ? files * (double)bytes / total : files;
	size_t count =
		(size_t)fmin(files, large ? fmax(FEWEST_FILES, fmin(fitting, MOST_FILES)) : files);

	*out = (struct table_sample){ .bytes = large ? bytes / count : bytes, .scale = 1 };
	out->files = (struct opt_texts){ xcalloc(count, sizeof(char *)), count };
	for (size_t i = 0; i < count; i++)
		out->files.values[i] = paths->values[i * paths->count / count];
	if (count < paths->count && table_sample_total_bytes(&out->files) > 0)
		out->scale = total / table_sample_total_bytes(&out->files);
	return arrow_file_convert(&out->files, arrow_sample_form(out->bytes), err);
}

void table_sample_release(struct table_sample *sample)
{
	free(sample->files.values);
	*sample = (struct table_sample){ 0 };
}
