/* The lock, settings, counters and reports of one process. The simulator never destroys its global
 * objects, because PyTorch's threads call it during exit. */
#pragma once

#include <mutex>
#include <string>

namespace sim
{
/* Guards all of the simulator's state. A caller of a blocking function must not hold it. */
struct Lock : std::unique_lock<std::recursive_mutex> {
	Lock();
};

long setting(const char *variable, long fallback);
/* Returns a path in the directory that the processes of a test share. */
std::string shared_path(const std::string &name);
void count(const char *counter, size_t amount = 1);
/* Writes a mistake of the program to stderr and to the shared file `reports`. */
void report(const std::string &text);
/* Adds the Python stack to this thread's latest report, if it has none. Blocks for the GIL. */
void report_stack();
} // namespace sim
