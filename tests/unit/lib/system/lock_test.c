/* Locks on file systems with and without flock, and with records from other machines. */
#define _DEFAULT_SOURCE /* syscall */
#include "tests/support/unit.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>

#include "lib/system/clock.h"
#include "lib/system/lock.h"
#include "tests/support/scratch.h"

#define FOREIGN "4242 1 another-boot pid:[1] node7\n"

static struct error err;
static bool unsupported;

/* Replaces libc's function, to imitate Lustre mounted with noflock. */
int flock(int fd, int operation)
{
	errno = ENOSYS;
	return unsupported ? -1 : (int)syscall(SYS_flock, fd, operation);
}

static void set_age(const char *path, time_t seconds)
{
	time_t then = (time_t)clock_wall() - seconds;
	struct timespec times[2] = { { then, 0 }, { then, 0 } };

	assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
}

static void check_holder_until_killed(const char *path)
{
	struct lock_holder holder;
	struct lock *lock;
	char host[LOCK_HOST_BYTES] = "", byte;
	int ready[2];
	pid_t child;

	assert_int_equal(pipe(ready), 0);
	child = fork();
	if (child == 0)
		_exit(lock_take(&lock, path, &err) == 0 && write(ready[1], "", 1) == 1 && pause());
	close(ready[1]);
	assert_int_equal(read(ready[0], &byte, 1), 1);
	close(ready[0]);
	gethostname(host, sizeof(host) - 1);
	assert_true(lock_is_held(path, &holder));
	assert_string_equal(holder.host, host);
	assert_int_equal(holder.pid, child);
	assert_false(holder.foreign);
	assert_int_equal(lock_take(&lock, path, &err), 1);

	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	assert_false(lock_is_held(path, NULL));
	assert_int_equal(lock_take(&lock, path, &err), 0);
	assert_int_equal(lock_has_flock(lock), !unsupported);
	lock_release(lock);
	assert_false(lock_is_held(path, NULL));
}

static void a_lock_names_its_holder_and_ends_with_it(void **state)
{
	(void)state;
	check_holder_until_killed("plain");
}

static void a_lock_excludes_others_without_flock(void **state)
{
	(void)state;
	unsupported = true;
	check_holder_until_killed("lustre");
	unsupported = false;
}

static void a_renewed_lease_of_another_machine_is_not_taken(void **state)
{
	struct lock_holder holder;
	struct lock *lock;
	pid_t child;
	int status;

	(void)state;
	write_text("nfs", "");
	write_text("nfs" LOCK_RECORD, FOREIGN);
	assert_true(lock_is_held("nfs", &holder));
	assert_true(holder.foreign);
	child = fork();
	while (child == 0) {
		utimensat(AT_FDCWD, "nfs" LOCK_RECORD, NULL, 0);
		clock_sleep(0.02);
	}
	status = lock_take(&lock, "nfs", &err);
	kill(child, SIGKILL);
	waitpid(child, NULL, 0);
	assert_int_equal(status, 1);
	assert_string_equal(err.text, "'nfs' is locked by process 4242 on host 'node7'");
}

static void the_lease_of_a_crashed_machine_expires(void **state)
{
	struct lock *lock;

	(void)state;
	write_text("crashed", "");
	write_text("crashed" LOCK_RECORD, FOREIGN);
	set_age("crashed" LOCK_RECORD, LOCK_LEASE_S + 1);
	assert_false(lock_is_held("crashed", NULL));
	set_age("crashed" LOCK_RECORD, LOCK_LEASE_S - 1);
	assert_int_equal(lock_take(&lock, "crashed", &err), 0);
	lock_release(lock);
	assert_false(file_exists("crashed" LOCK_RECORD));
}

static void a_holder_notices_a_takeover_and_leaves_the_new_record(void **state)
{
	struct lock *lock;

	(void)state;
	assert_int_equal(lock_take(&lock, "slept", &err), 0);
	assert_false(lock_is_lost(lock));
	write_text("slept" LOCK_RECORD, FOREIGN);
	assert_true(lock_is_lost(lock));
	lock_release(lock);
	assert_true(lock_is_held("slept", NULL));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_lock_names_its_holder_and_ends_with_it),
		cmocka_unit_test(a_lock_excludes_others_without_flock),
		cmocka_unit_test(a_renewed_lease_of_another_machine_is_not_taken),
		cmocka_unit_test(the_lease_of_a_crashed_machine_expires),
		cmocka_unit_test(a_holder_notices_a_takeover_and_leaves_the_new_record),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
