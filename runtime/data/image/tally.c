/* Counts the files of a folder that were left out or altered, to report them. */
#include "runtime/data/image/tally.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "runtime/data/image/picture.h"

static const char *const trait_reasons[PICTURE_TRAITS] = {
	[PICTURE_TRANSPARENT] = "with transparency, blended with data.background",
	[PICTURE_DEEP] = "with 16-bit values, reduced to their upper 8 bits",
	[PICTURE_DECOLOURED] = "in colour, converted to greyscale because data.channels is 1",
	[PICTURE_STRAY_BYTES] = "with stray bytes in the JPEG data, which can indicate damage",
};

void tally_add(struct tally *tally, const char *reason, const char *example)
{
	uint32_t id = vocabulary_add(&tally->reasons, reason, strlen(reason));

	if (tally->reasons.words[id].times > 1)
		return;
	tally->examples = xgrow(tally->examples, id, sizeof(*tally->examples));
	tally->examples[id] = xstrdup(example);
	utf8_mask_controls(tally->examples[id]);
}

void tally_add_picture(struct tally *tally, const struct picture *picture, const char *name)
{
	if (picture->status == PICTURE_INVALID) {
		tally_add(tally, "skipped as corrupt or too large (data.skip_bad)", name);
	} else if (picture->status == PICTURE_UNSUPPORTED) {
		char *reason = xasprintf("left out: %s is not supported, only JPEG and PNG",
					 picture->type ? picture->type : "the file type");

		tally_add(tally, reason, name);
		free(reason);
	}
	for (size_t i = 0; picture->status == PICTURE_READ && i < PICTURE_TRAITS; i++)
		if (picture->traits[i])
			tally_add(tally, trait_reasons[i], name);
}

void tally_print(const struct tally *tally, struct buf *out)
{
	for (size_t i = 0; i < tally->reasons.count; i++) {
		const struct word *row = &tally->reasons.words[i];

		buf_addf(out, "%zu file%s %s ('%s'%s)\n", row->times, row->times == 1 ? "" : "s",
			 row->text, tally->examples[i], row->times == 1 ? "" : ", ...");
	}
}

void tally_release(struct tally *tally)
{
	texts_free(tally->examples, tally->reasons.count);
	vocabulary_release(&tally->reasons);
	*tally = (struct tally){ 0 };
}
