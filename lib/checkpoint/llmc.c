/*
 * Checkpoints of GPT-2 as llm.c writes them: a header of 256 words of 32 bits (magic, version,
 * positions, vocabulary, layers, heads, width, padded vocabulary, zeros), then the parameters, each
 * for all layers in turn.
 */
#include "lib/checkpoint/llmc.h"

#include <stdio.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/wire.h"
#include "lib/checkpoint/safetensors.h"

enum { HEADER = 256 * 4, MAGIC = 20240326, MOST = 1 << 24 };

struct llmc_header {
	size_t version, positions, words, layers, heads, width, padded;
};

/* Parameters of a layer: rows in widths; columns in widths, 0: a vector. */
static const struct {
	const char *name;
	size_t rows, columns;
} parameters[] = {
	{ "ln_1.weight", 1, 0 },	{ "ln_1.bias", 1, 0 },
	{ "attn.c_attn.weight", 3, 1 }, { "attn.c_attn.bias", 3, 0 },
	{ "attn.c_proj.weight", 1, 1 }, { "attn.c_proj.bias", 1, 0 },
	{ "ln_2.weight", 1, 0 },	{ "ln_2.bias", 1, 0 },
	{ "mlp.c_fc.weight", 4, 1 },	{ "mlp.c_fc.bias", 4, 0 },
	{ "mlp.c_proj.weight", 1, 4 },	{ "mlp.c_proj.bias", 1, 0 },
};

bool llmc_found(const void *bytes, size_t length)
{
	struct wire wire = wire_reader(bytes, length);

	return length >= HEADER && wire_get_u32(&wire) == MAGIC;
}

static int read_header(struct llmc_header *header, const void *bytes, const char **type,
		       struct error *err)
{
	struct wire wire = wire_reader(bytes, HEADER);
	size_t *const fields[] = { &header->version, &header->positions, &header->words,
				   &header->layers,  &header->heads,	 &header->width,
				   &header->padded };

	wire_get_u32(&wire);
	for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
		*fields[i] = wire_get_u32(&wire);
		if (*fields[i] > MOST || (fields[i] == &header->width && header->width == 0))
			return error_set(
				err, "corrupt llm.c header: field %zu has the invalid value %zu",
				i + 1, *fields[i]);
	}
	if (header->version == 1) /* without padding */
		header->padded = header->words;
	else if (header->version != 3 && header->version != 5)
		return error_set(err,
				 "unsupported llm.c checkpoint version %zu; expected 1, 3 or 5",
				 header->version);
	if (header->padded < header->words)
		return error_set(err,
				 "corrupt llm.c header: the vocabulary size (%zu) exceeds the "
				 "padded size (%zu)",
				 header->words, header->padded);
	*type = header->version == 5 ? "BF16" : "F32";
	return 0;
}

/* An array of the file, and the next byte. */
struct location {
	struct safetensors *out;
	const char *type;
	const unsigned char *next;
};

static void add(struct location *place, const char *name, size_t rows, size_t columns)
{
	char text[64];
	struct safetensor tensor = { .name = text,
				     .dim = { rows, columns },
				     .rank = columns ? 2 : 1,
				     .bytes = place->next };

	snprintf(text, sizeof(text), "%s", name);
	place->next += safetensors_add(place->out, &tensor, place->type);
}

static void add_layers(struct location *place, const struct llmc_header *header)
{
	char name[64];

	for (size_t i = 0; i < ARRAY_SIZE(parameters); i++)
		for (size_t layer = 0; layer < header->layers; layer++) {
			snprintf(name, sizeof(name), "h.%zu.%s", layer, parameters[i].name);
			add(place, name, parameters[i].rows * header->width,
			    parameters[i].columns * header->width);
		}
}

/* Numbers that the file has by its header. */
static double count_of(const struct llmc_header *header)
{
	double width = (double)header->width, layer = 0;

	for (size_t i = 0; i < ARRAY_SIZE(parameters); i++)
		layer += (double)parameters[i].rows * width *
			 (parameters[i].columns ? (double)parameters[i].columns * width : 1);
	return (double)(header->padded + header->positions + 2) * width +
	       (double)header->layers * layer;
}

int llmc_read(struct safetensors *out, size_t *heads, const void *bytes, size_t length,
	      struct error *err)
{
	struct location place = { .out = out, .next = (const unsigned char *)bytes + HEADER };
	struct llmc_header header = { 0 };
	double wanted;

	*out = (struct safetensors){ 0 };
	if (read_header(&header, bytes, &place.type, err) < 0)
		return -1;
	wanted = HEADER + count_of(&header) * (header.version == 5 ? 2 : 4);
	if ((double)length != wanted)
		return error_set(err,
				 "the llm.c checkpoint has %zu bytes, but its header requires %.0f",
				 length, wanted);
	*heads = header.heads;
	add(&place, "wte.weight", header.padded, header.width);
	out->entries[0].dim[0] = header.words;
	out->entries[0].count = header.words * header.width;
	add(&place, "wpe.weight", header.positions, header.width);
	add_layers(&place, &header);
	add(&place, "ln_f.weight", header.width, 0);
	add(&place, "ln_f.bias", header.width, 0);
	return 0;
}
