/* Converts JSON Lines of conversations to the files of chat_record.h. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_CHAT_ENCODER_H
#define DSTRAIN_RUNTIME_DATA_CORE_CHAT_ENCODER_H

struct cache_file;
struct chat_template;
struct error;
struct tokenizer;

/* Set the paths, and leave the rest zero. It is loaded when it is first needed. */
struct chat_encoder {
	const char *tokenizer_path;
	const char *template_path; /* may be NULL */
	struct tokenizer *tokenizer;
	struct chat_template *template;
	char *key; /* identifies both in the cache */
};

/* Opens the converted file in the cache. Errors name the line. */
int chat_encoder_convert(struct chat_encoder *encoder, const char *path, struct cache_file **out,
			 struct error *err);
void chat_encoder_release(struct chat_encoder *encoder);

#endif
