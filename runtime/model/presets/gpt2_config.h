/* Translates the config.json of a GPT-2 model into options of the preset gpt. */
#ifndef DSTRAIN_RUNTIME_MODEL_PRESETS_GPT2_CONFIG_H
#define DSTRAIN_RUNTIME_MODEL_PRESETS_GPT2_CONFIG_H

#include "lib/config/setting.h"

struct error;
struct json;

/* Sets "model.preset", the preset's options and "data.vocabulary", at `place`. Refuses settings
 * that the preset does not implement; `settings` is then unchanged. */
int gpt2_config_read(const struct json *config, struct settings *settings, struct location place,
		     struct error *err);

#endif
