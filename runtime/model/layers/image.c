/* Common part of image layers. */
#include "runtime/model/layers/image.h"

#include "lib/base/error.h"
#include "runtime/model/batch.h"

int image_check(const struct shape *input, struct error *err)
{
	static const char *const what[] = { "a scalar", "a flat feature vector",
					    "a sequence [positions, channels]", NULL,
					    "a 4-dimensional tensor" };

	if (input->rank == 3)
		return 0;
	return error_set(err,
			 "expects images of shape [channels, height, width], but its input is %s",
			 what[input->rank]);
}

int image_windows(const struct shape *input, size_t kernel, size_t stride, size_t padding,
		  struct shape *output, struct error *err)
{
	size_t height, width;

	if (image_check(input, err) < 0)
		return -1;
	height = input->dim[1] + 2 * padding;
	width = input->dim[2] + 2 * padding;
	if (height < kernel || width < kernel)
		return error_set(
			err,
			"the %zu x %zu kernel is larger than the %zu x %zu input with padding %zu",
			kernel, kernel, input->dim[1], input->dim[2], padding);
	*output = *input;
	output->dim[1] = (height - kernel) / stride + 1;
	output->dim[2] = (width - kernel) / stride + 1;
	return 0;
}
