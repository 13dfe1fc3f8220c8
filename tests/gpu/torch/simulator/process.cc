#include "process.hh"

#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>

static constexpr size_t MAX_REPORTS = 12;
static auto &directory = *new std::string;
static auto &counters = *new std::map<std::string, size_t>;
static void (*log_python_stack)();
static thread_local bool stack_is_due;

extern "C" void simgpu_start(const char *shared_directory, void (*log_stack)())
{
	directory = shared_directory;
	log_python_stack = log_stack;
}

extern "C" size_t simgpu_count(const char *counter)
{
	sim::Lock lock;

	return counters[counter];
}

extern "C" void simgpu_log(const char *lines)
{
	FILE *file = fopen(sim::shared_path("reports").c_str(), "ae");

	fputs(lines, stderr);
	if (!file || fputs(lines, file) < 0 || fclose(file) != 0) {
		perror("simgpu: cannot save the report");
		abort();
	}
}

static auto &process_mutex = *new std::recursive_mutex;

sim::Lock::Lock() : unique_lock(process_mutex)
{
}

long sim::setting(const char *variable, long fallback)
{
	const char *value = getenv(variable);

	return value ? atol(value) : fallback;
}

std::string sim::shared_path(const std::string &name)
{
	return directory + "/" + name;
}

void sim::count(const char *counter, size_t amount)
{
	Lock lock;

	counters[counter] += amount;
}

void sim::report(const std::string &text)
{
	static auto &seen = *new std::set<std::string>;
	Lock lock;

	count("faults");
	if (seen.size() == MAX_REPORTS || !seen.insert(text).second)
		return;
	simgpu_log(("simgpu: fault: " + text + "\n").c_str());
	stack_is_due = true;
}

void sim::report_stack()
{
	if (stack_is_due)
		log_python_stack();
	stack_is_due = false;
}
