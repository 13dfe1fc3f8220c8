/* Shows the progress and the script output that a run's control server sends. */
#ifndef DSTRAIN_CMD_CLI_LIVE_VIEW_H
#define DSTRAIN_CMD_CLI_LIVE_VIEW_H

#include <stdbool.h>

struct flags;
struct json;

struct live_view {
	const struct flags *flags; /* borrowed */
	bool live;		   /* rewrites one line in place */
	double shown;		   /* time of the last report printed, unless live */
	char last[256];		   /* its text */
};

/* `may_rewrite` is false if standard error may be redirected later. */
void live_view_open(struct live_view *view, const struct flags *flags, bool may_rewrite);
/* Returns false for a message of another kind. */
bool live_view_show(struct live_view *view, const struct json *message);

#endif
