/* Device memory of the test double. */
#include "tests/gpu/memory.hh"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <map>
#include <string>
#include <sys/mman.h>
#include <unistd.h>

#include "tests/gpu/counts.hh"
#include "tests/gpu/double.hh"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(at, bytes)   ((void)(at), (void)(bytes))
#define ASAN_UNPOISON_MEMORY_REGION(at, bytes) ((void)(at), (void)(bytes))
#endif

enum : size_t { ALIGN = 256, GUARD = 256 };
/* Poisoning the whole workspace would dominate a short run, which uses only its start. */
enum : size_t { WORKSPACE = 32 << 20, WORKSPACE_POISONED = 1 << 20 };
char *memory_arena;
static int key = -1;
static std::map<char *, size_t> taken; /* bytes of each allocation; GUARD bytes follow */

on_device::on_device()
{
	if (key >= 0)
		pkey_set(key, 0);
}

on_device::~on_device()
{
	if (key >= 0)
		pkey_set(key, PKEY_DISABLE_ACCESS);
}

bool is_device(const void *at)
{
	return at >= memory_arena && at < memory_arena + MEMORY_BYTES;
}

static void touched(int, siginfo_t *fault, void *)
{
	static const char why[] = "gpu: the host touches device memory; copy it first\n";

	if (is_device(fault->si_addr) && write(2, why, sizeof(why) - 1) > 0)
		_exit(98);
	signal(SIGSEGV, SIG_DFL);
}

void memory_begin()
{
	struct sigaction action = {};

	memory_arena = (char *)mmap(nullptr, MEMORY_BYTES, PROT_READ | PROT_WRITE,
			     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	ASAN_POISON_MEMORY_REGION(memory_arena, MEMORY_BYTES);
	key = pkey_alloc(0, PKEY_DISABLE_ACCESS);
	if (key >= 0 && pkey_mprotect(memory_arena, MEMORY_BYTES, PROT_READ | PROT_WRITE, key) < 0)
		key = -1;
	action.sa_sigaction = touched;
	action.sa_flags = SA_SIGINFO;
	sigaction(SIGSEGV, &action, nullptr);
}

/* Bytes from one allocation to the next. */
static size_t room_for(size_t bytes)
{
	return (bytes + GUARD + ALIGN - 1) / ALIGN * ALIGN;
}

size_t memory_size()
{
	const char *bytes = getenv("GPU_MEMORY");

	return std::min<size_t>(bytes ? strtoull(bytes, nullptr, 10) : size_t{ 16 } << 30, MEMORY_BYTES);
}

size_t memory_available()
{
	size_t used = 0;

	for (const auto &allocation : taken)
		used += room_for(allocation.second);
	return memory_size() - std::min(used, memory_size());
}

/* Sets memory to zero without making whole pages resident. */
static void clear(char *at, size_t bytes)
{
	size_t page = getpagesize(), head = std::min(bytes, -(uintptr_t)at % page);
	size_t whole = (bytes - head) / page * page;

	memset(at, 0, head);
	madvise(at + head, whole, MADV_DONTNEED);
	memset(at + head + whole, 0, bytes - head - whole);
}

char *memory_take(size_t bytes)
{
	char *at = memory_arena;
	on_device device;

	for (const auto &[other, length] : taken) {
		if (other - at >= (ptrdiff_t)room_for(bytes))
			break;
		at = other + room_for(length);
	}
	if (bytes > memory_available() || at + room_for(bytes) > memory_arena + MEMORY_BYTES)
		return nullptr;
	taken[at] = bytes;
	ASAN_UNPOISON_MEMORY_REGION(at, bytes + GUARD);
	if (counts_enabled())
		clear(at, bytes);
	else
		memset(at, 0xff, bytes == WORKSPACE ? WORKSPACE_POISONED : bytes);
	counts_event("allocated", memory_size() - memory_available());
	memset(at + bytes, 0xfd, GUARD);
	ASAN_POISON_MEMORY_REGION(at + bytes, GUARD);
	return at;
}

bool memory_drop(char *at)
{
	size_t bytes = taken.count(at) ? taken[at] : 0;

	ASAN_POISON_MEMORY_REGION(at, bytes + GUARD);
	return taken.erase(at) > 0;
}

void memory_check()
{
	on_device device;

	for (const auto &[at, bytes] : taken) {
		ASAN_UNPOISON_MEMORY_REGION(at + bytes, GUARD);
		for (size_t i = 0; i < GUARD; i++)
			if ((unsigned char)at[bytes + i] != 0xfd)
				double_fail("a kernel wrote behind an allocation of bytes",
					    std::to_string(bytes));
		ASAN_POISON_MEMORY_REGION(at + bytes, GUARD);
	}
}
