/* The files of a model that Hugging Face Transformers has saved. */
#ifndef DSTRAIN_LIB_HUB_MODEL_FOLDER_H
#define DSTRAIN_LIB_HUB_MODEL_FOLDER_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct json;
struct opt_texts;

#define MODEL_FOLDER_CONFIG    "config.json"
#define MODEL_FOLDER_TOKENIZER "tokenizer.json"
#define MODEL_FOLDER_WEIGHTS   "model.safetensors"
#define MODEL_FOLDER_INDEX     "model.safetensors.index.json"
/* Remedy for a model that has no safetensors files. */
#define MODEL_FOLDER_CONVERT \
	"other weight formats must first be converted with save_pretrained in Transformers"

bool model_folder_has(const char *folder, const char *name);
/* Reads a file into the empty `out`, without the byte order mark that some editors add. */
int model_folder_read(struct buf *out, const char *path, size_t limit, struct error *err);
/* Reads a JSON file of the folder. Returns NULL on failure. Caller frees. */
struct json *model_folder_json(const char *folder, const char *name, struct error *err);
/* Sets *names to the sorted shards of the folder's index. They are plain file names. */
int model_folder_shards(struct opt_texts *names, const char *folder, struct error *err);
/* Sets *paths to the weight files. Fails if one is missing. */
int model_folder_weights(struct opt_texts *paths, const char *folder, struct error *err);

#endif
