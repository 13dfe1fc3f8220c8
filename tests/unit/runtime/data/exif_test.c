/* The orientation of a photograph, from its EXIF metadata. */
#include "tests/support/unit.h"

#include "runtime/data/image/exif.h"

static void damaged_metadata_leaves_a_picture_upright(void **state)
{
	/* The header, and a directory with one entry: orientation 6. */
	uint8_t tiff[] = "II*\0\x08\0\0\0"
			 "\1\0"
			 "\x12\1\3\0\1\0\0\0\6\0\0\0";
	const size_t length = sizeof(tiff) - 1;

	(void)state;
	assert_int_equal(exif_orientation(tiff, length, 3), 6);
	for (size_t cut = 0; cut < length; cut++)
		assert_int_equal(exif_orientation(tiff, cut, 3), 3);
	tiff[18] = 9;
	assert_int_equal(exif_orientation(tiff, length, 3), EXIF_UPRIGHT);
}

static void truncated_xmp_leaves_a_picture_upright(void **state)
{
	const uint8_t xmp[] = "</tiff:Orientation><tiff:Orientation>8";

	(void)state;
	assert_int_equal(exif_xmp_orientation(xmp, sizeof(xmp) - 1), 8);
	for (size_t cut = 0; cut < sizeof(xmp) - 1; cut++)
		assert_int_equal(exif_xmp_orientation(xmp, cut), EXIF_UPRIGHT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(damaged_metadata_leaves_a_picture_upright),
		cmocka_unit_test(truncated_xmp_leaves_a_picture_upright),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
