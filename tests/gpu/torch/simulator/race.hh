/* Finds races with vector clocks, which hold the order that CUDA guarantees. The order in which the
 * simulator happens to compute does not matter. Callers hold the lock. */
#pragma once

#include <cstdint>
#include <map>

#include "memory.hh"

struct CUstream_st;

namespace sim
{
struct Operation {
	const CUstream_st *stream = nullptr;
	uint64_t number = 0; /* on its stream, from 1 */
	const char *name = "";
};

struct Clock {
	std::map<const CUstream_st *, uint64_t> latest;

	void merge(const Clock &other);
	bool follows(const Operation &operation) const;
	bool follows(const Clock &other) const;
};

/* Reports a race unless `now`, its stream's latest operation, follows `earlier`. */
void check_order(const Operation &now, bool writes, const Operation &earlier, const char *verb);
/* Checks an access to device memory against earlier accesses, and records it. */
void check_access(const Operation &now, const Access &access);
} // namespace sim
