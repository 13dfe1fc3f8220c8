/* dstrain owner: waits on a host until its owner does not need it; not for users. Prints "owner
 * free", and before that "owner WHY" if it does. Ends at end of file, too. */
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/internal/commands.h"
#include "lib/system/clock.h"
#include "runtime/worker/owner_watch.h"

#define MOST_S 600.0 /* the connection may have been lost unnoticed */

enum { LOOK_MS = 200 };

static void say(const char *what)
{
	printf("owner %s\n", what);
	fflush(stdout);
}

static int owner_main(const struct flags *flags)
{
	struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };
	double until = clock_now() + MOST_S;
	struct owner_watch watch;
	bool said = false;

	(void)flags;
	owner_watch_open(&watch);
	while (clock_now() < until && poll(&input, 1, LOOK_MS) == 0) {
		if (!owner_watch_look(&watch))
			continue;
		if (!watch.why.length && owner_is_sure(&watch.owner, &watch.load)) {
			say("free");
			break;
		}
		if (!watch.why.length || said)
			continue;
		say(buf_text(&watch.why));
		said = true;
	}
	buf_release(&watch.why);
	return EXIT_DONE;
}

const struct command owner_command = {
	.name = "owner",
	.operands = "",
	.summary = "Wait until the owner of this host has stopped using it",
	.hidden = true,
	.run = owner_main,
};
