/* Operations that need other processes, and so finish on a background thread. As in CUDA, signals
 * do not interrupt a wait for them. */
#pragma once

#include <functional>

#include "stream.hh"

namespace sim
{
struct Task {
	const char *name;
	Access input, output;
	long group; /* tasks of one group do not wait for each other */
	/* Both run under the lock. `start` reads the input once all earlier tasks have finished.
	 * `finish` then runs whenever the mailbox wakes its readers, until it returns true. */
	std::function<void()> start;
	std::function<bool()> finish;
};

void add_pending(cudaStream_t stream, const Task &task);
/* These consider the tasks that the clock follows, or only those that conflict with `accesses`. */
bool has_pending(const Clock &clock);
void await_pending(const Clock &clock);
void await_pending(const Clock &clock, const Accesses &accesses);
} // namespace sim
