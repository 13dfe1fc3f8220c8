/* All data formats. To add one, write a file and add one word here. */
#include "lib/config/registry.h"
#include "runtime/data/core/data.h"

#define FORMATS(X) \
	X(idx)     \
	X(csv)     \
	X(jsonl)   \
	X(libsvm) X(cifar10) X(cifar100) X(npy) X(images) X(tokens) X(text) X(chat) X(synthetic)

#define FORMAT_DECLARATION(name) extern const struct data_format format_##name;
#define FORMAT_ENTRY(name)	 &format_##name.entry,
FORMATS(FORMAT_DECLARATION)

const struct registry data_formats = {
	.category = "data",
	.noun = "data format",
	.entries = (const struct entry *const[]){ FORMATS(FORMAT_ENTRY) NULL },
};
