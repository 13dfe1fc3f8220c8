/* The kind of a job, and the program that it runs. */
/* tags: quick */
#include "runtime/job/job_read.h"
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "runtime/job/job.h"

#define BUILTIN "name: a\ndata: synthetic\nmodel: softmax\n"
#define SCRIPT	"name: a\nmodel: {script: /code/train.py}\n"
#define COMMAND "name: a\nmodel: {command: [python, train.py], directory: /code}\n"
#define LAUNCH	"name: a\nlaunch: {command: [hostname], directory: /code}\n"

static const char *const recipes[JOB_KINDS] = { [JOB_KIND_BUILTIN] = BUILTIN,
						[JOB_KIND_SCRIPT] = SCRIPT,
						[JOB_KIND_COMMAND] = COMMAND,
						[JOB_KIND_LAUNCH] = LAUNCH };

static struct job parse(const char *recipe)
{
	struct job job = { 0 };
	struct error err;

	if (job_parse(&job, recipe, &err) < 0)
		fail_msg("%s", err.text);
	return job;
}

static void assert_refused(const char *recipe, const char *expected)
{
	struct job job = { 0 };
	struct error err;

	assert_int_equal(job_parse(&job, recipe, &err), -1);
	if (!strstr(err.text, expected))
		fail_msg("%s", err.text);
	job_release(&job);
}

static void a_kind_reads_the_keys_that_its_properties_need(void **state)
{
	(void)state;
	for (int id = 0; id < JOB_KINDS; id++) {
		struct job job = parse(recipes[id]);
		SCOPED_BUF struct buf batch = { 0 };
		SCOPED_BUF struct buf keep = { 0 };
		SCOPED_BUF struct buf sync = { 0 };
		const struct job_kind *kind = job_kind(&job);
		struct error err;

		assert_int_equal(job.kind, id);
		job_release(&job);
		buf_addf(&batch, "%strain: {batch: 8}\n", recipes[id]);
		buf_addf(&keep, "%scheckpoint: {keep: 2}\n", recipes[id]);
		buf_addf(&sync, "%ssync: local_sgd\n", recipes[id]);
		assert_int_equal(job_parse(&job, buf_text(&batch), &err) == 0, kind->divides_batch);
		job_release(&job);
		assert_int_equal(job_parse(&job, buf_text(&keep), &err) == 0,
				 kind->has_checkpoints);
		job_release(&job);
		assert_int_equal(job_parse(&job, buf_text(&sync), &err) == 0, kind->synchronises);
		job_release(&job);
	}
}

static void each_kind_explains_a_key_of_another_kind(void **state)
{
	(void)state;
	assert_refused(SCRIPT "train: {device: cpu}\n", "not to an attached script (model.script)");
	assert_refused(COMMAND "train: {epochs: 2}\n", "set the length in the script");
	assert_refused(LAUNCH "train: {epochs: 2}\n", "not to a launched program");
}

static void an_empty_program_name_is_refused(void **state)
{
	(void)state;
	assert_refused("name: a\nmodel: {command: ['', x]}\n", "model.command: the program name");
	assert_refused("name: a\nlaunch: {command: ['', x]}\n", "launch.command: the program name");
}

static void a_program_moves_to_a_copy_of_its_directory(void **state)
{
	static const char *const programs[JOB_KINDS] = { [JOB_KIND_SCRIPT] = "/copy/train.py",
							 [JOB_KIND_COMMAND] = "python",
							 [JOB_KIND_LAUNCH] = "hostname" };

	(void)state;
	for (int id = JOB_KIND_SCRIPT; id < JOB_KINDS; id++) {
		struct job job = parse(recipes[id]);
		SCOPED_FREE char *directory = NULL;

		job_set_directory(&job, "/copy");
		directory = job_directory(&job);
		assert_string_equal(directory, "/copy");
		assert_string_equal(job_program(&job), programs[id]);
		job_release(&job);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_kind_reads_the_keys_that_its_properties_need),
		cmocka_unit_test(each_kind_explains_a_key_of_another_kind),
		cmocka_unit_test(an_empty_program_name_is_refused),
		cmocka_unit_test(a_program_moves_to_a_copy_of_its_directory),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
