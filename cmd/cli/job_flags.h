/* Flags that several commands share to select hosts and to override a recipe. */
#ifndef DSTRAIN_CMD_CLI_JOB_FLAGS_H
#define DSTRAIN_CMD_CLI_JOB_FLAGS_H

#include "cmd/cli/flags.h"

/* Zeroed is valid, and overrides nothing. */
struct job_flags {
	char *hosts, *ranks, *emulate, *links, *data;
	char *recipe;	      /* replaces the recipe of a run directory */
	struct opt_texts set; /* KEY=VALUE */
	struct opt_texts env; /* NAME or NAME=VALUE */
	bool launch;
	bool adapts; /* --auto */
};

/* Returns the values of --set and one more. The caller releases the result. */
static inline struct opt_texts job_flags_set_with(const struct job_flags *flags,
						  const char *assignment)
{
	struct opt_texts set = { 0 };

	for (size_t i = 0; i < flags->set.count; i++)
		opt_texts_add(&set, flags->set.values[i]);
	opt_texts_add(&set, assignment);
	return set;
}

/* Rows of flag tables; `at` is the offset of the field. */
#define FLAG_HOSTS(at)                                                                \
	.opt = { "hosts", OPT_TEXT, at, "",                                           \
		 "a hosts file, or hosts with their slot counts, such as local:4 or " \
		 "node1:4,node2:4" },                                                 \
	.metavar = "HOSTS", .letter = 'H'
#define FLAG_RANKS(at)                                                                           \
	.opt = { "ranks", OPT_TEXT, at, "",                                                      \
		 "train elastically with MIN..MAX ranks, such as 2..8, and continue when hosts " \
		 "fail" },                                                                       \
	.metavar = "RANGE"
#define FLAG_SET(at)                                                                  \
	.opt = { "set", OPT_TEXT, at, "", "override a recipe key; can be repeated" }, \
	.metavar = "KEY=VALUE", .repeat = FLAG_LIST, .completion = OPERAND_KEY
/* These two share the field of --set. */
#define FLAG_SYNC(at)                                                                 \
	.opt = { "sync", OPT_TEXT, at, "",                                            \
		 "sync strategy, such as ring or ds_sync; see `dstrain list sync`" }, \
	.metavar = "STRATEGY", .repeat = FLAG_LIST, .completion = OPERAND_ENTRY,      \
	.recipe_key = "sync.strategy"
#define FLAG_COMPRESS(at)                                                                    \
	.opt = { "compress", OPT_TEXT, at, "",                                               \
		 "compression scheme, such as dq_sgd or cat; see `dstrain list compress`" }, \
	.metavar = "SCHEME", .repeat = FLAG_LIST, .completion = OPERAND_ENTRY,               \
	.recipe_key = "compress.scheme"
#define FLAG_ENV(at)                                                                           \
	.opt = { "env", OPT_TEXT, at, "",                                                      \
		 "pass a variable to all ranks; without VALUE, its current value is sent and " \
		 "kept secret; can be repeated" },                                             \
	.metavar = "NAME[=VALUE]", .repeat = FLAG_LIST
#define FLAG_AUTO(at)                        \
	.opt = { "auto", OPT_BOOL, at, "no", \
		 "choose the strategy and compression to suit the network" }
#define FLAG_EMULATE(at)                                                                          \
	.opt = { "emulate", OPT_TEXT, at, "",                                                     \
		 "emulate a network on this machine, from a topology, links.json or a bandwidth " \
		 "table" },                                                                       \
	.metavar = "FILE"
#define FLAG_RECIPE(at)                                                                            \
	.opt = { "recipe", OPT_TEXT, at, "", "recipe of a model that is not in a run directory" }, \
	.metavar = "FILE"
#define FLAG_LINKS(at)                                                                    \
	.opt = { "links", OPT_TEXT, at, "",                                               \
		 "network description: a file saved by `dstrain probe`, a topology or a " \
		 "bandwidth table" },                                                     \
	.metavar = "FILE"
#define FLAG_RTT(at)                                                                     \
	.opt = { "rtt", OPT_TEXT, at, "",                                                \
		 "table of round-trip times in ms, when --links is a bandwidth table" }, \
	.metavar = "FILE"

#endif
