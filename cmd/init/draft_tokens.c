/* Token files: those of llm.c, which have a header, and those of nanoGPT, which have none. */
#include "cmd/init/draft.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "runtime/data/core/sequence.h"

enum { GPT2_VOCABULARY = 50257, MAX_VOCABULARY = 1 << 20 /* of tokenizers in use */ };

static const struct swap validation[] = { { "train.bin", "val.bin" },
					  { "train.bin", "valid.bin" },
					  { "train.bin", "dev.bin" } };

static bool has_header(const struct head *head)
{
	struct wire wire = wire_reader(head->bytes, 4);
	uint32_t magic = wire_get_u32(&wire);

	return head->length >= 1024 && (magic == 20240520 || magic == 20240801);
}

bool draft_is_tokens(const struct head *head)
{
	SCOPED_FREE char *found =
		draft_find_sibling(head->path, validation, ARRAY_SIZE(validation));

	return (found && head->length % 2 == 0) || has_header(head);
}

static uint32_t largest_token(const struct head *head, size_t width)
{
	return row_largest(&(struct row){ head->bytes, width, head->length / width });
}

static void write_raw(struct draft *draft, const struct head *head)
{
	bool wide = head->length % 4 == 0 && largest_token(head, 4) < MAX_VOCABULARY;
	uint32_t largest = largest_token(head, wide ? 4 : 2);
	bool gpt2 = largest < GPT2_VOCABULARY && largest >= GPT2_VOCABULARY * 9 / 10;
	const char *layout = wide ? "uint32" : "uint16";

	draft_add(&draft->data, "assumed, because the file has no header", "  layout: %s", layout);
	if (gpt2)
		draft_add(&draft->data, "assumed to be GPT-2's", "  vocabulary: %d",
			  GPT2_VOCABULARY);
	buf_addf(&draft->notes,
		 "'%s' has no header; assuming %s token IDs%s; if that is wrong, set data.layout "
		 "and data.vocabulary\n",
		 draft->path, layout, gpt2 ? " from GPT-2's vocabulary" : "");
}

int draft_write_tokens(struct draft *draft, struct error *err)
{
	SCOPED_FREE struct head *head = xmalloc(sizeof(*head));

	if (draft_read_head(head, draft->path, err) < 0)
		return -1;
	draft_add_files(draft, "0.1");
	if (!has_header(head) && !draft_given(draft, "data.layout"))
		write_raw(draft, head);
	draft_add(&draft->data, "context length, in tokens", "  context: 64");
	return 0;
}
