/* Copies. Those with pinned memory finish as late as CUDA allows, when the host waits for them. */
#pragma once

#include "race.hh"

namespace sim
{
/* Finishes the copies that the clock follows. The caller holds the lock. */
void finish_copies(const Clock &awaited);
} // namespace sim
