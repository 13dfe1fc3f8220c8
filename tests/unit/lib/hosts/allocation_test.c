/* Hosts of batch jobs, from the variables and files that each batch system documents. */
#include "lib/hosts/hosts_load.h"
#include "tests/support/unit.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "lib/hosts/allocation.h"
#include "lib/hosts/slurm_gpus.h"
#include "lib/system/log.h"
#include "tests/support/scratch.h"

static void expect(const char *wanted)
{
	char *hosts = allocation_hosts(NULL, false);

	if (wanted)
		assert_string_equal(hosts, wanted);
	else
		assert_null(hosts);
	free(hosts);
}

static int forget(void **state)
{
	static const char *const names[] = {
		"SLURM_JOB_NODELIST", "SLURM_TASKS_PER_NODE", "SLURM_NTASKS_PER_NODE",
		"PBS_NODEFILE",	      "LSB_MCPU_HOSTS",	      "OAR_NODEFILE",
		"PE_HOSTFILE",
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		unsetenv(names[i]);
	return 0;
}

static void outside_of_a_job_there_are_none(void **state)
{
	(void)state;
	expect(NULL);
	setenv("PBS_NODEFILE", "", 1);
	expect(NULL);
}

static void slurm_has_a_list_and_tasks_for_each_host(void **state)
{
	(void)state;
	setenv("SLURM_JOB_NODELIST", "node[01-02,07],login", 1);
	expect("node01:1,node02:1,node07:1,login:1");
	setenv("SLURM_TASKS_PER_NODE", "2(x3),1", 1);
	expect("node01:2,node02:2,node07:2,login:1");
	/* srun has the tasks of its step in their place. */
	setenv("SLURM_TASKS_PER_NODE", "1", 1);
	setenv("SLURM_NTASKS_PER_NODE", "4", 1);
	expect("node01:4,node02:4,node07:4,login:4");
	setenv("SLURM_TASKS_PER_NODE", "x", 1);
	unsetenv("SLURM_NTASKS_PER_NODE");
	expect("node01:1,node02:1,node07:1,login:1");
	setenv("SLURM_JOB_NODELIST", "node[01-", 1);
	expect(NULL);
}

static void srun_reaches_the_hosts_of_slurm(void **state)
{
	struct problems problems = { 0 };
	struct hosts hosts;
	struct error err;

	(void)state;
	assert_int_equal(hosts_load(&hosts, "slurm", &problems, &err), -1);
	assert_non_null(strstr(err.text, "dstrain is not running in a job"));
	setenv("SLURM_JOB_NODELIST", "node[1-2]", 1);
	setenv("SLURM_TASKS_PER_NODE", "2,1", 1);
	assert_int_equal(hosts_load(&hosts, "slurm", &problems, &err), 0);
	assert_int_equal(hosts.count, 2);
	assert_int_equal(hosts.entries[0].slots, 2);
	assert_int_equal(hosts.entries[1].client, HOST_CLIENT_SRUN);
	hosts_release(&hosts);
	problems_release(&problems);
	assert_int_equal(allocation_slots("node1"), 2);
	assert_int_equal(allocation_slots("node3"), 0);
}

static void a_file_has_a_line_for_each_slot(void **state)
{
	(void)state;
	write_text("nodes", "n1\nn1\nn2\r\n\nn1\n");
	setenv("OAR_NODEFILE", "nodes", 1);
	expect("n1:2,n2:1,n1:1");
	forget(NULL);
	setenv("PBS_NODEFILE", "nodes", 1);
	expect("n1:2,n2:1,n1:1");
	setenv("PBS_NODEFILE", "missing", 1);
	expect(NULL);
}

static void others_count_the_slots(void **state)
{
	(void)state;
	setenv("LSB_MCPU_HOSTS", "n1 2 n2 16 ", 1);
	expect("n1:2,n2:16");
	setenv("LSB_MCPU_HOSTS", "n1 2 n2", 1);
	expect(NULL);
	forget(NULL);
	write_text("pe", "n1.site 4 all.q@n1 UNDEFINED\nn2.site 2 all.q@n2 <NULL>\n");
	setenv("PE_HOSTFILE", "pe", 1);
	expect("n1.site:4,n2.site:2");
}

static void a_job_on_this_machine_needs_no_ssh(void **state)
{
	char here[256] = "", *list;

	(void)state;
	gethostname(here, sizeof(here) - 1);
	here[strcspn(here, ".")] = '\0';
	list = xasprintf("%s.site 3", here);
	setenv("LSB_MCPU_HOSTS", list, 1);
	expect("local:3");
	assert_null(allocation_hosts(NULL, true));
	free(list);
}

static char *after(const char *before)
{
	struct problems problems = { 0 };
	struct hosts hosts;
	struct error err;
	char *found;

	assert_int_equal(hosts_load(&hosts, before, &problems, &err), 0);
	found = allocation_hosts(&hosts, false);
	hosts_release(&hosts);
	problems_release(&problems);
	return found;
}

static void a_run_of_another_job_moves(void **state)
{
	char *found;

	(void)state;
	setenv("LSB_MCPU_HOSTS", "n3 1 n4 1", 1);
	assert_null(after("local:2"));
	assert_null(after("n1,n4:3"));
	found = after("n1,n2");
	assert_string_equal(found, "n3:1,n4:1");
	free(found);
}

static int enter(void **state)
{
	setenv("DSTRAIN_SSH_CONFIG", "/dev/null", 1);
	log_level_set(LOG_ERROR);
	return scratch_make(state);
}

static void gpus_are_counted_for_one_job_and_host(void **state)
{
	static const char text[] =
		"JobId=71 ArrayJobId=7 Nodes=a1 CPU_IDs=0 Mem=0 GRES=gpu:8(IDX:0-7)\n"
		"JobId=7 ArrayJobId=7 NumNodes=6 JOB_GRES=gpu:13 "
		"Nodes=a[1,3],b CPU_IDs=0-1,4 Mem=0 GRES=gpu:a100:3(IDX:0,2-3) "
		"Nodes=a2 CPU_IDs=0 Mem=0 GRES=nic:2(IDX:0-1),gpu:t4:1(IDX:4),gpu:l4:1(IDX:10) "
		"Nodes=old CPU_IDs=0 Mem=0 GRES=gpu(IDX:9-10),gpumem(CNT:8) "
		"Nodes=none CPU_IDs=0 Mem=0 GRES= MinCPUsNode=1\n";
	static const struct {
		const char *host;
		uint64_t gpus;
	} cases[] = { { "a1", 3 },  { "a2", 2 },   { "a3", 3 }, { "b", 3 },
		      { "old", 2 }, { "none", 0 }, { "a", 0 } };

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
		assert_int_equal(slurm_gpus_parse(text, "7", cases[i].host), cases[i].gpus);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(outside_of_a_job_there_are_none, forget),
		cmocka_unit_test_setup(slurm_has_a_list_and_tasks_for_each_host, forget),
		cmocka_unit_test(gpus_are_counted_for_one_job_and_host),
		cmocka_unit_test_setup(srun_reaches_the_hosts_of_slurm, forget),
		cmocka_unit_test_setup(a_file_has_a_line_for_each_slot, forget),
		cmocka_unit_test_setup(others_count_the_slots, forget),
		cmocka_unit_test_setup(a_job_on_this_machine_needs_no_ssh, forget),
		cmocka_unit_test_setup(a_run_of_another_job_moves, forget),
	};

	return cmocka_run_group_tests(tests, enter, scratch_remove);
}
