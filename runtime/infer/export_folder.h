/* Exports a fine-tuned model as a folder for Hugging Face Transformers or peft. */
#ifndef DSTRAIN_RUNTIME_INFER_EXPORT_FOLDER_H
#define DSTRAIN_RUNTIME_INFER_EXPORT_FOLDER_H

#include <stdbool.h>

#include "runtime/infer/tuned.h"

struct error;
struct job;

struct export_folder {
	const char *path;
	bool adapters; /* only the LoRA adapters, for peft; otherwise the whole model */
	enum tuned_dtype dtype;
};

/* Exports the safetensors file `model` of a job with model.pretrained. Replaces only an empty
 * folder or an earlier export, and changes nothing if it fails or stop_signal is set. */
int export_folder(const struct export_folder *folder, const struct job *job, const char *model,
		  struct error *err);

#endif
