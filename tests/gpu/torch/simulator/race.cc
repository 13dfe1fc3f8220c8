#include "race.hh"

#include "process.hh"
#include "stream.hh"

/* The history of the memory from one key of `spans` to the next. */
struct Span {
	sim::Operation write;
	std::map<const CUstream_st *, sim::Operation> reads; /* since the write */
};
static auto &spans = *new std::map<const char *, Span>{ { nullptr, {} } };

static auto split_span(const char *address)
{
	return spans.try_emplace(address, std::prev(spans.upper_bound(address))->second).first;
}

static std::string describe(const sim::Operation &operation)
{
	return std::string(operation.name) +
	       (operation.stream->is_default ? " (default stream)" : " (side stream)");
}

void sim::Clock::merge(const Clock &other)
{
	for (auto [stream, number] : other.latest)
		latest[stream] = std::max(latest[stream], number);
}

bool sim::Clock::follows(const Operation &operation) const
{
	auto found = latest.find(operation.stream);

	return operation.number <= (found == latest.end() ? 0 : found->second);
}

bool sim::Clock::follows(const Clock &other) const
{
	for (auto [stream, number] : other.latest)
		if (!follows(Operation{ stream, number }))
			return false;
	return true;
}

void sim::check_order(const Operation &now, bool writes, const Operation &earlier, const char *verb)
{
	if (!now.stream->clock.follows(earlier))
		report("race: " + describe(now) + (writes ? " writes" : " reads") + " what " +
		       describe(earlier) + " " + verb);
}

void sim::check_access(const Operation &now, const Access &access)
{
	if (access.size == 0)
		return;
	auto first = split_span(access.address);
	auto end = split_span(access.address + access.size);

	for (auto at = first; at != end; ++at) {
		Span &span = at->second;

		check_order(now, access.writes, span.write, "writes");
		if (access.writes)
			for (auto &[stream, read] : span.reads)
				check_order(now, true, read, "reads");
		else
			span.reads[now.stream] = now;
	}
	if (access.writes) {
		first->second = { now, {} };
		spans.erase(std::next(first), end);
	}
}
