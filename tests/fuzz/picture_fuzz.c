/* One JPEG or PNG file, decoded and resampled; the first byte selects the size and channels. */
#define _GNU_SOURCE
#include "tests/fuzz/fuzz.h"

#include "runtime/data/image/picture_read.h"

enum { MOST_PIXELS = 1 << 18 }; /* larger images only take longer */

static struct fuzz_file file;

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
	(void)argc;
	(void)argv;
	file = fuzz_file("picture");
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length)
{
	uint8_t choice = fuzz_byte(&bytes, &length);
	struct picture_params params = { 1 + choice / 8, choice % 2 ? 3 : 1, choice / 2 % 2, true };
	struct picture header = { file.path }, picture = { file.path, &params };

	fuzz_fill(&file, bytes, length);
	picture_read(&header);
	if (header.status != PICTURE_READ || header.width * header.height > MOST_PIXELS)
		return 0;
	picture.sample = xmalloc(picture_bytes(&params));
	picture_read(&picture);
	assert(picture.status == PICTURE_READ ||
	       (picture.status == PICTURE_INVALID && picture.err.text[0]));
	free(picture.sample);
	return 0;
}
