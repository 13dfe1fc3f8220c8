/* Decodes JPEG with libjpeg-turbo, which reports errors through longjmp. */
#include "runtime/data/image/decoder.h"

#include <setjmp.h>
#include <string.h>

#include <jpeglib.h>

#include <jerror.h>

#include "lib/base/memory.h"
#include "runtime/data/image/exif.h"
#include "runtime/data/image/picture.h"

enum { MOST_SCANS = 1000, MARKER_EXIF = JPEG_APP0 + 1, MOST_MARKER = 0xffff };

struct jpeg_state {
	struct jpeg_decompress_struct info;
	struct jpeg_error_mgr errors;
	struct jpeg_progress_mgr progress;
	struct picture *picture;
	jmp_buf failure;
};

static void on_jpeg_error(j_common_ptr info)
{
	struct jpeg_state *state = info->client_data;
	char text[JMSG_LENGTH_MAX];

	info->err->format_message(info, text);
	if (info->err->msg_code == JWRN_JPEG_EOF)
		error_set(&state->picture->err, "the JPEG file is truncated");
	else
		error_set(&state->picture->err, "invalid JPEG file: %s", text);
	longjmp(state->failure, 1);
}

/* After most warnings, the library would invent the pixels that it cannot decode. */
static void on_jpeg_message(j_common_ptr info, int level)
{
	struct jpeg_state *state = info->client_data;
	int code = info->err->msg_code;

	if (level >= 0 || code == JWRN_JFIF_MAJOR || code == JWRN_ADOBE_XFORM ||
	    code == JWRN_NOT_SEQUENTIAL)
		return;
	if (code == JWRN_EXTRANEOUS_DATA)
		state->picture->traits[PICTURE_STRAY_BYTES] = true;
	else
		on_jpeg_error(info);
}

/* A scan of a few bytes can cost a pass over the whole image. */
static void limit_scans(j_common_ptr info)
{
	struct jpeg_state *state = info->client_data;

	if (state->info.input_scan_number <= MOST_SCANS)
		return;
	error_set(&state->picture->err, "the JPEG file exceeds the limit of %d scans", MOST_SCANS);
	longjmp(state->failure, 1);
}

static bool has_prefix(jpeg_saved_marker_ptr marker, const char *prefix, size_t length)
{
	return marker->data_length >= length && memcmp(marker->data, prefix, length) == 0;
}

static unsigned marked_orientation(const struct jpeg_decompress_struct *info, bool reads_xmp)
{
	static const char exif[] = "Exif\0", xmp[] = "http://ns.adobe.com/xap/1.0/";
	unsigned fallback = EXIF_UPRIGHT;

	for (jpeg_saved_marker_ptr marker = info->marker_list; marker; marker = marker->next)
		if (reads_xmp && has_prefix(marker, xmp, sizeof(xmp)))
			fallback = exif_xmp_orientation(marker->data, marker->data_length);
	for (jpeg_saved_marker_ptr marker = info->marker_list; marker; marker = marker->next)
		if (has_prefix(marker, exif, sizeof(exif)))
			return exif_orientation(marker->data + sizeof(exif),
						marker->data_length - sizeof(exif), fallback);
	return fallback;
}

/* By Adobe's convention, the inks are stored inverted: 255 means none. */
static void cmyk_to_rgb(uint8_t *row, size_t width)
{
	for (size_t x = 0; x < width; x++) {
		unsigned light = row[4 * x + 3];

		for (size_t c = 0; c < 3; c++)
			row[3 * x + c] = (uint8_t)((row[4 * x + c] * light + 127) / 255);
	}
}

static int read_jpeg(struct decoder *decoder, struct jpeg_state *state)
{
	struct jpeg_decompress_struct *info = &state->info;
	struct picture *picture = decoder->picture;
	size_t components;
	int status;

	jpeg_create_decompress(info);
	info->progress = &state->progress;
	jpeg_stdio_src(info, decoder->file);
	jpeg_save_markers(info, MARKER_EXIF, MOST_MARKER);
	jpeg_read_header(info, TRUE);
	components = (size_t)info->num_components;
	if (info->out_color_space == JCS_UNKNOWN)
		return error_set(&picture->err, "the JPEG file has an unknown colour space");
	picture->width = info->image_width;
	picture->height = info->image_height;
	picture->grey = components == 1;
	decoder->orientation = marked_orientation(info, picture->params && picture->params->xmp);
	status = decoder_begin(decoder,
			       jpeg_has_multiple_scans(info) ? components * sizeof(JCOEF) : 0);
	if (status <= 0)
		return status;
	decoder->rows = xcalloc(picture->width, components);
	jpeg_start_decompress(info);
	while (info->output_scanline < info->output_height) {
		jpeg_read_scanlines(info, &decoder->rows, 1);
		if (info->out_color_space == JCS_CMYK)
			cmyk_to_rgb(decoder->rows, picture->width);
		decoder_add_row(decoder, decoder->rows, picture->grey ? 1 : 3);
	}
	jpeg_finish_decompress(info);
	decoder_finish(decoder);
	return 0;
}

static int try_jpeg(struct decoder *decoder, struct jpeg_state *state)
{
	if (setjmp(state->failure))
		return -1;
	return read_jpeg(decoder, state);
}

int decoder_jpeg(struct decoder *decoder)
{
	struct jpeg_state state = { .progress.progress_monitor = limit_scans,
				    .picture = decoder->picture };
	int status;

	state.info.client_data = &state;
	state.info.err = jpeg_std_error(&state.errors);
	state.errors.error_exit = on_jpeg_error;
	state.errors.emit_message = on_jpeg_message;
	status = try_jpeg(decoder, &state);
	jpeg_destroy_decompress(&state.info);
	return status;
}
