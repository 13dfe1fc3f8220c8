/* Decodes PNG with libpng, which reports errors through longjmp. */
#include "runtime/data/image/decoder.h"

#include <errno.h>
#include <png.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/data/image/exif.h"
#include "runtime/data/image/picture.h"

enum { MOST_PIXEL_BYTES = 4, AGAIN = 1 };

static void on_png_error(png_structp png, const char *text)
{
	struct decoder *decoder = png_get_error_ptr(png);

	error_set(&decoder->picture->err, "invalid PNG file: %s", text);
	png_longjmp(png, 1);
}

/* Rejects a chunk that is longer than the file, before libpng allocates its declared length. */
static void read_png_bytes(png_structp png, png_bytep bytes, size_t length)
{
	struct decoder *decoder = png_get_io_ptr(png);
	bool header = png_get_io_state(png) & PNG_IO_CHUNK_HDR;

	if (fread(bytes, 1, length, decoder->file) == length &&
	    !(header && png_get_uint_32(bytes) > decoder->picture->file_bytes))
		return;
	error_set(&decoder->picture->err, "%s",
		  ferror(decoder->file) ? strerror(errno) : "the PNG file is truncated");
	png_longjmp(png, 1);
}

/* Warnings concern metadata; damaged pixels are errors. */
static void on_png_warning(png_structp png, const char *text)
{
	(void)png;
	(void)text;
}

static unsigned chunk_orientation(png_structp png, png_infop info)
{
	static const char keyword[] = "XML:com.adobe.xmp";
	unsigned fallback = EXIF_UPRIGHT;
	png_unknown_chunkp texts;
	int count = png_get_unknown_chunks(png, info, &texts);
	png_uint_32 length;
	png_bytep exif;

	for (int i = 0; i < count; i++)
		if (texts[i].size >= sizeof(keyword) &&
		    memcmp(texts[i].data, keyword, sizeof(keyword)) == 0)
			fallback = exif_xmp_orientation(texts[i].data, texts[i].size);
	return png_get_eXIf_1(png, info, &length, &exif) ? exif_orientation(exif, length, fallback)
							 : fallback;
}

/* Every pass of an interlaced image adds to all rows, so they are all kept. */
static void read_png_rows(struct decoder *decoder, png_structp png, png_infop info)
{
	size_t height = decoder->picture->height, stride;
	int passes = png_set_interlace_handling(png);

	png_set_expand(png);
	png_set_strip_16(png);
	png_read_update_info(png, info);
	stride = png_get_rowbytes(png, info);
	decoder->rows = xcalloc(passes > 1 ? height : 1, stride);
	for (int pass = 1; pass <= passes; pass++)
		for (size_t y = 0; y < height; y++) {
			uint8_t *row = decoder->rows + (passes > 1 ? y * stride : 0);

			png_read_row(png, row, NULL);
			if (pass == passes)
				decoder_add_row(decoder, row, png_get_channels(png, info));
		}
	png_read_end(png, info);
}

/* Returns AGAIN if the orientation was found only after the pixels. */
static int read_png(struct decoder *decoder, png_structp png, png_infop info)
{
	struct picture *picture = decoder->picture;
	int status;

	png_set_read_fn(png, decoder, read_png_bytes);
	png_set_user_limits(png, PNG_UINT_31_MAX, PNG_UINT_31_MAX); /* decoder_begin checks them */
	/* Skip text and colour profiles, which may be compressed and large. */
	png_set_keep_unknown_chunks(png, PNG_HANDLE_CHUNK_NEVER, NULL, -1);
	png_set_keep_unknown_chunks(png, PNG_HANDLE_CHUNK_AS_DEFAULT, (png_const_bytep) "eXIf", 1);
	if (picture->params && picture->params->xmp) /* kept as stored, so never decompressed */
		png_set_keep_unknown_chunks(png, PNG_HANDLE_CHUNK_ALWAYS,
					    (png_const_bytep) "iTXt\0tEXt", 2);
	png_read_info(png, info);
	picture->width = png_get_image_width(png, info);
	picture->height = png_get_image_height(png, info);
	picture->grey = !(png_get_color_type(png, info) & PNG_COLOR_MASK_COLOR);
	picture->traits[PICTURE_DEEP] = png_get_bit_depth(png, info) > 8;
	if (!decoder->orientation)
		decoder->orientation = chunk_orientation(png, info);
	status = decoder_begin(decoder, png_get_interlace_type(png, info) ? MOST_PIXEL_BYTES : 0);
	if (status <= 0)
		return status;
	read_png_rows(decoder, png, info);
	decoder_finish(decoder);
	if (decoder->orientation == chunk_orientation(png, info))
		return 0;
	decoder->orientation = chunk_orientation(png, info);
	return AGAIN;
}

static int try_png(struct decoder *decoder, png_structp png, png_infop info)
{
	if (!info)
		return error_set(&decoder->picture->err, "cannot initialise libpng");
	if (setjmp(png_jmpbuf(png)))
		return -1;
	return read_png(decoder, png, info);
}

int decoder_png(struct decoder *decoder)
{
	int status = AGAIN;

	for (int attempt = 0; status == AGAIN && attempt < 2; attempt++) {
		png_structp png = png_create_read_struct(PNG_LIBPNG_VER_STRING, decoder,
							 on_png_error, on_png_warning);
		png_infop info = png_create_info_struct(png);

		decoder_release(decoder);
		rewind(decoder->file);
		status = try_png(decoder, png, info);
		png_destroy_read_struct(&png, &info, NULL);
	}
	return status < 0 ? -1 : 0;
}
