/* Files of tokenised conversations. */
#include "runtime/data/core/chat_record.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/wire.h"

#define TRAINED (UINT32_C(1) << 31)

enum { WORD = 4, HEADER = 3 * WORD };

static uint32_t word_at(const uint8_t *words, size_t i)
{
	const uint8_t *at = words + i * WORD;

	return at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

void chat_record_put_header(struct buf *out, const struct chat_record *record)
{
	wire_put_u32(out, record->line);
	wire_put_u32(out, record->flags);
	wire_put_u32(out, record->count);
}

void chat_record_put_token(struct buf *out, uint32_t token, bool trained)
{
	wire_put_u32(out, trained ? token | TRAINED : token);
}

void chat_record_put_note(struct buf *out, struct chat_record record, const char *text)
{
	size_t length = strlen(text);

	record.flags |= CHAT_NOTE;
	record.count = (uint32_t)(length / WORD + 1);
	chat_record_put_header(out, &record);
	buf_add(out, text, length);
	buf_add(out, (char[WORD]){ 0 }, WORD - length % WORD);
}

int chat_record_check(const uint8_t *bytes, size_t length, size_t vocabulary, const char *path,
		      struct error *err)
{
	bool known = length >= CHAT_MAGIC_BYTES && memcmp(bytes, CHAT_MAGIC, CHAT_MAGIC_BYTES) == 0;

	for (size_t at = CHAT_MAGIC_BYTES; known && length - at >= HEADER;) {
		struct chat_record record = chat_record_at(bytes + at);

		at += HEADER;
		if (record.line == 0 && at == length)
			return 0;
		if (record.line == 0 || record.count > (length - at) / WORD)
			break;
		if (record.flags & CHAT_NOTE &&
		    !memchr(record.tokens, 0, (size_t)record.count * WORD))
			break;
		for (size_t i = 0; i < record.count && !(record.flags & CHAT_NOTE); i++)
			if (chat_record_token(&record, i) >= vocabulary)
				return error_file(err, path,
						  "has token %u, which is out of range 0..%zu",
						  chat_record_token(&record, i), vocabulary - 1);
		at += (size_t)record.count * WORD;
	}
	return error_set(err,
			 "the tokenised conversations in '%s' are damaged; delete the file to "
			 "tokenise them again",
			 path);
}

struct chat_record chat_record_at(const uint8_t *start)
{
	return (struct chat_record){ .line = word_at(start, 0),
				     .flags = word_at(start, 1),
				     .count = word_at(start, 2),
				     .tokens = start + HEADER };
}

const uint8_t *chat_record_next(const uint8_t *start)
{
	return start + HEADER + (size_t)chat_record_at(start).count * WORD;
}

uint32_t chat_record_token(const struct chat_record *record, size_t i)
{
	return word_at(record->tokens, i) & ~TRAINED;
}

/* Nothing predicts the first token. */
bool chat_record_is_trained(const struct chat_record *record, size_t i)
{
	return i > 0 && i < record->count && (word_at(record->tokens, i) & TRAINED);
}

size_t chat_record_targets(const struct chat_record *record, size_t context)
{
	size_t targets = 0;

	for (size_t i = 0; i < context && i < record->count; i++)
		targets += chat_record_is_trained(record, i + 1);
	return targets;
}

void chat_record_gather(const struct chat_record *record, size_t context, float *x, float *targets)
{
	for (size_t i = 0; i < context; i++) {
		bool trained = chat_record_is_trained(record, i + 1);

		x[i] = i < record->count ? (float)chat_record_token(record, i) : 0;
		targets[i] = trained ? (float)chat_record_token(record, i + 1) : -1;
	}
}
