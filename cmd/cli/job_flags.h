/* Flags that several commands share to select hosts and to override a recipe. */
#ifndef DSTRAIN_CMD_CLI_JOB_FLAGS_H
#define DSTRAIN_CMD_CLI_JOB_FLAGS_H

#include "cmd/cli/flags.h"

/* Zeroed is valid, and overrides nothing. */
struct job_flags {
	char *hosts, *ranks, *emulate, *links, *data;
	char *recipe;	      /* replaces the recipe of a run directory */
	struct flag_list set; /* KEY=VALUE */
	bool launch;
};

/* Rows of flag tables; `at` is the offset of the field. */
#define FLAG_HOSTS(at)                                                                \
	.opt = { "hosts", OPT_TEXT, at, "", "a hosts file, 'local:4' or 'a:4,b:4'" }, \
	.metavar = "WHERE", .letter = 'H'
#define FLAG_RANKS(at)                                                     \
	.opt = { "ranks", OPT_TEXT, at, "",                                \
		 "go on without lost hosts, with as many ranks as 2..8" }, \
	.metavar = "RANGE"
#define FLAG_SET(at)                                                                    \
	.opt = { "set", OPT_TEXT, at, "", "override a key of the recipe; repeatable" }, \
	.metavar = "KEY=VALUE", .repeat = FLAG_LIST, .completion = OPERAND_KEY
#define FLAG_EMULATE(at)                                                                    \
	.opt = { "emulate", OPT_TEXT, at, "",                                               \
		 "emulate a network on this machine: a topology, links.json or a table of " \
		 "rates" },                                                                 \
	.metavar = "FILE"
#define FLAG_RECIPE(at)                                                                          \
	.opt = { "recipe", OPT_TEXT, at, "", "the model's recipe, if no run directory has it" }, \
	.metavar = "FILE"
#define FLAG_LINKS(at)                                                                           \
	.opt = { "links", OPT_TEXT, at, "",                                                      \
		 "the network: links saved by dstrain probe, a topology, or a table of rates" }, \
	.metavar = "FILE"
#define FLAG_RTT(at)                                                         \
	.opt = { "rtt", OPT_TEXT, at, "",                                    \
		 "round-trip times in ms, if --links is a table of rates" }, \
	.metavar = "FILE"

#endif
