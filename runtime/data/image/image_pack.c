/*
 * A pack begins with a header of 64 bytes: the magic, then the size, channels, background and
 * number of samples as u32. The samples follow, then one u32 label each, the number of classes,
 * their names, and the notes. The same folder always gives the same bytes.
 */
#include "runtime/data/image/image_pack.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/bytes.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"
#include "lib/base/wire.h"
#include "lib/system/cache_file.h"
#include "lib/system/program.h"
#include "lib/system/spool.h"
#include "runtime/data/image/image_folder.h"
#include "runtime/data/image/picture_read.h"
#include "runtime/data/image/tally.h"
#include "runtime/device/thread_pool.h"

enum { HEADER = 64, LABEL = sizeof(uint32_t) };

static const char pack_magic[] = "dstrain images 1";

struct packing {
	const char *root;
	const struct picture_params *params;
	bool skip_bad;
	struct cache_writer *writer;
	struct image_folder folder;
	struct buf trailer; /* begins with the labels */
	struct tally tally;
	size_t count;
	uint64_t bytes_read;
};

static int pack_picture(struct packing *p, const struct picture *picture, size_t file,
			struct error *err)
{
	if (picture->status == PICTURE_INVALID && !p->skip_bad)
		return error_set(err,
				 "cannot read '%s': %s; remove the file, or set data.skip_bad: yes",
				 picture->path, picture->err.text);
	tally_add_picture(&p->tally, picture, image_folder_name(&p->folder, file));
	p->bytes_read += picture->file_bytes;
	if (picture->status != PICTURE_READ)
		return 0;
	p->count++;
	wire_put_u32(&p->trailer, p->folder.labels[file]);
	return spool_append(cache_output(p->writer), picture->sample, picture_bytes(p->params),
			    err);
}

static int pack_pictures(struct packing *p, struct error *err)
{
	const struct folder *files = &p->folder.files;
	struct thread_pool *pool = thread_pool_new(thread_pool_size(0, 1));
	size_t most = picture_batch_size(p->params, pool), bytes = picture_bytes(p->params);
	SCOPED_FREE struct picture *pictures = xcalloc(most, sizeof(*pictures));
	SCOPED_FREE uint8_t *samples = xcalloc(most, bytes);
	int status = 0;

	for (size_t first = p->folder.loose; status == 0 && first < files->count; first += most) {
		size_t count = files->count - first < most ? files->count - first : most;

		for (size_t i = 0; i < count; i++)
			pictures[i] = (struct picture){ files->paths[first + i], p->params,
							samples + i * bytes };
		picture_read_all(pictures, count, pool);
		for (size_t i = 0; status == 0 && i < count; i++)
			status = pack_picture(p, &pictures[i], first + i, err);
		if (status == 0)
			status = cache_progress(p->writer, p->bytes_read, err);
	}
	thread_pool_free(pool);
	return status;
}

static int check_classes(const struct packing *p, struct error *err)
{
	if (p->folder.class_count == 0)
		return error_file(err, p->root,
				  "has no subfolders with files; put the images of each "
				  "class in a subfolder that is named after it");
	for (size_t i = 0; i < p->folder.class_count; i++) {
		const char *name = p->folder.classes[i];

		if (name[utf8_printable(name, strlen(name))])
			return error_set(err,
					 "the name of class folder '%s' in '%s' is not printable "
					 "UTF-8; rename it",
					 name, p->root);
	}
	return 0;
}

/* Appends the trailer and fills in the header. */
static int finish_pack(struct packing *p, struct error *err)
{
	struct spool *out = cache_output(p->writer);
	SCOPED_BUF struct buf header = { 0 };
	SCOPED_BUF struct buf notes = { 0 };

	for (size_t i = 0; i < p->folder.loose; i++)
		tally_add(&p->tally, "left out: not in a class subfolder",
			  image_folder_name(&p->folder, i));
	tally_print(&p->tally, &notes);
	wire_put_u32(&p->trailer, (uint32_t)p->folder.class_count);
	for (size_t i = 0; i < p->folder.class_count; i++)
		wire_put_text(&p->trailer, p->folder.classes[i]);
	wire_put_text(&p->trailer, buf_text(&notes));
	buf_add(&header, pack_magic, strlen(pack_magic));
	wire_put_u32(&header, (uint32_t)p->params->size);
	wire_put_u32(&header, (uint32_t)p->params->channels);
	wire_put_u32(&header, (uint32_t)p->params->background);
	wire_put_u32(&header, (uint32_t)p->count);
	if (p->count == 0)
		return error_file(err, p->root,
				  "has no readable JPEG or PNG images in its subfolders: %.*s",
				  (int)strcspn(buf_text(&notes), "\n"), buf_text(&notes));
	if (spool_append(out, p->trailer.data, p->trailer.length, err) < 0 ||
	    spool_flush(out, err) < 0)
		return -1;
	return spool_write(out, 0, header.data, header.length, err);
}

static int write_pack(void *arg, struct cache_writer *writer, struct error *err)
{
	static const uint8_t blank[HEADER];
	struct packing packing = *(const struct packing *)arg, *p = &packing;
	uint64_t each = picture_bytes(p->params) + LABEL;
	int status = -1;

	p->writer = writer;
	if (image_folder_list(&p->folder, p->root, err) == 0 && check_classes(p, err) == 0 &&
	    cache_expect(writer, HEADER + each * p->folder.files.count, err) == 0 &&
	    spool_append(cache_output(writer), blank, HEADER, err) == 0 &&
	    pack_pictures(p, err) == 0)
		status = finish_pack(p, err);
	image_folder_release(&p->folder);
	buf_release(&p->trailer);
	tally_release(&p->tally);
	return status;
}

int image_pack_open(struct cache_file **out, const char *folder,
		    const struct picture_params *params, bool skip_bad, struct error *err)
{
	struct packing packing = { .root = folder, .params = params, .skip_bad = skip_bad };
	char build[DIGEST_HEX], key[2 * DIGEST_HEX];
	struct cache_request request = { .key = key,
					 .sources = &folder,
					 .source_count = 1,
					 .keep = true,
					 .write = write_pack,
					 .arg = &packing };

	program_build_id(build);
	snprintf(key, sizeof(key), "images %s %zu %zu %d %d %d", build, params->size,
		 params->channels, params->background, params->xmp, skip_bad);
	return cache_file_open(out, &request, err);
}

static bool parse_trailer(struct image_pack *out, struct wire wire)
{
	size_t classes = wire_get_u32(&wire);

	for (size_t i = 0; i < classes && !wire.failed; i++) {
		ARRAY_APPEND(out->classes, out->class_count, wire_get_text(&wire));
		if (i > 0 && strcmp(out->classes[i - 1], out->classes[i]) >= 0)
			return false;
	}
	out->notes = wire_get_text(&wire);
	for (size_t i = 0; i < out->count; i++)
		if (image_pack_label(out, i) >= classes)
			return false;
	return !wire.failed && wire.left == 0;
}

bool image_pack_parse(struct image_pack *out, const uint8_t *bytes, size_t length)
{
	struct picture_params *params = &out->params;
	size_t magic = strlen(pack_magic), trailer;
	struct wire wire;

	*out = (struct image_pack){ 0 };
	if (length < HEADER || memcmp(bytes, pack_magic, magic) != 0)
		return false;
	wire = wire_reader(bytes + magic, HEADER - magic);
	params->size = wire_get_u32(&wire);
	params->channels = wire_get_u32(&wire);
	params->background = (int)wire_get_u32(&wire);
	out->count = wire_get_u32(&wire);
	if (params->size < 1 || params->size > PICTURE_MOST_SIZE ||
	    (params->channels != 1 && params->channels != 3) || out->count == 0 ||
	    out->count > (length - HEADER) / (picture_bytes(params) + LABEL))
		return false;
	out->samples = bytes + HEADER;
	out->labels = out->samples + out->count * picture_bytes(params);
	trailer = HEADER + out->count * (picture_bytes(params) + LABEL);
	return parse_trailer(out, wire_reader(bytes + trailer, length - trailer));
}

size_t image_pack_label(const struct image_pack *pack, size_t sample)
{
	return bytes_integer(pack->labels + sample * LABEL, LABEL, false);
}

void image_pack_release(struct image_pack *pack)
{
	texts_free(pack->classes, pack->class_count);
	free(pack->notes);
	*pack = (struct image_pack){ 0 };
}
