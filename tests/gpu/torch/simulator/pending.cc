#include "pending.hh"

#include <algorithm>
#include <condition_variable>
#include <list>
#include <thread>

#include "mailbox.hh"
#include "process.hh"

struct Pending {
	sim::Task task;
	sim::Operation operation;
	sim::Clock clock;
	bool started = false;

	bool conflicts(const sim::Access &access) const
	{
		return task.output.conflicts(access) || (!started && task.input.conflicts(access));
	}
};
static auto &pending = *new std::list<Pending>;
static auto &progress = *new std::condition_variable_any;

static void advance_pending()
{
	sim::Lock lock;

	for (auto at = pending.begin(); at != pending.end();) {
		bool is_ready = std::none_of(pending.begin(), at, [&](auto &earlier) {
			return earlier.task.group != at->task.group &&
			       at->clock.follows(earlier.operation);
		});

		if (is_ready && !at->started) {
			at->task.start();
			at->started = true;
		}
		at = is_ready && at->task.finish() ? pending.erase(at) : std::next(at);
	}
	progress.notify_all();
}

static void advance_for_ever()
{
	sim::mailbox_wait([] {
		advance_pending();
		return false;
	});
}

void sim::add_pending(cudaStream_t stream, const Task &task)
{
	static std::once_flag once;
	Lock lock;
	Operation operation = append(stream, task.name, { task.input, task.output });

	std::call_once(once, [] { std::thread(advance_for_ever).detach(); });
	pending.push_back({ task, operation, operation.stream->clock });
	advance_pending();
	lock.unlock();
	report_stack();
}

bool sim::has_pending(const Clock &clock)
{
	Lock lock;

	return std::ranges::any_of(pending,
				   [&](auto &entry) { return clock.follows(entry.operation); });
}

void sim::await_pending(const Clock &clock)
{
	Lock lock;

	while (has_pending(clock))
		progress.wait(lock);
}

static bool has_conflict(const sim::Clock &clock, const sim::Accesses &accesses)
{
	for (auto &entry : pending)
		for (auto &access : accesses)
			if (entry.conflicts(access) && clock.follows(entry.operation))
				return true;
	return false;
}

void sim::await_pending(const Clock &clock, const Accesses &accesses)
{
	Lock lock;

	while (has_conflict(clock, accesses))
		progress.wait(lock);
}
