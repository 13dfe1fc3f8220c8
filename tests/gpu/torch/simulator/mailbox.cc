#include "mailbox.hh"

#include <atomic>
#include <climits>
#include <fcntl.h>
#include <fstream>
#include <linux/futex.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "process.hh"

using Futex = std::atomic<uint32_t>;

static void require_file(bool succeeded, const std::string &path)
{
	if (succeeded)
		return;
	perror(("simgpu: cannot use '" + path + "'").c_str());
	abort();
}

static std::string message_path(const std::string &name)
{
	return sim::shared_path("messages/" + name);
}

static Futex *map_futex(const std::string &path)
{
	int file = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	require_file(file >= 0 && ftruncate(file, sizeof(Futex)) == 0, path);
	void *memory = mmap(nullptr, sizeof(Futex), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	require_file(memory != MAP_FAILED, path);
	close(file);
	return (Futex *)memory;
}

static Futex *wake_count()
{
	static Futex *futex = map_futex(message_path("futex"));

	return futex;
}

void sim::mailbox_send(const std::string &name, const std::string &bytes)
{
	std::string path = message_path(name);
	std::string partial = path + ".new";
	std::ofstream file(partial);

	file << bytes << std::flush;
	require_file(file.good() && rename(partial.c_str(), path.c_str()) == 0, path);
}

bool sim::mailbox_has(const std::string &name)
{
	return access(message_path(name).c_str(), F_OK) == 0;
}

std::string sim::mailbox_take(const std::string &name)
{
	std::string path = message_path(name);
	std::ifstream file(path, std::ios::ate);

	require_file(file.good(), path);
	std::string bytes(file.tellg(), 0);
	file.seekg(0).read(bytes.data(), bytes.size());
	require_file(file.good() && unlink(path.c_str()) == 0, path);
	return bytes;
}

void sim::mailbox_wait(const std::function<bool()> &condition)
{
	for (uint32_t seen = *wake_count(); !condition(); seen = *wake_count())
		syscall(SYS_futex, wake_count(), FUTEX_WAIT, seen, nullptr);
}

void sim::mailbox_wake()
{
	++*wake_count();
	syscall(SYS_futex, wake_count(), FUTEX_WAKE, INT_MAX);
}
