/* The rules that decide when a program's save is complete. */
#include "tests/support/unit.h"

#include <stdio.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/provision/backup/backup.h"
#include "lib/provision/outputs/output_host.h"
#include "lib/provision/outputs/output_save.h"

#define FILES SCOPED(output_files_release) struct output_files

/* Each word is NAME@SECONDS, followed by "!" if the file is truncated, "-" if it is short,
 * "+" if its format shows that it is complete, or ">" if it is a link. */
static struct output_files parse(const char *words, uint32_t flags)
{
	SCOPED_FREE char *text = xstrdup(words);
	struct output_files files = { 0 };
	char *rest;

	for (char *word = strtok_r(text, " ", &rest); word; word = strtok_r(NULL, " ", &rest)) {
		struct output_file file = { .name = word, .flags = flags };
		char *at = strchr(word, '@');
		const char *end = word + strlen(word) - 1;
		double seconds = 0;

		assert_int_equal(sscanf(at, "@%lf", &seconds), 1);
		*at = '\0';
		file.modified_ns = (uint64_t)(seconds * 1e9);
		file.size = *end == '-' ? 5000 : 10000;
		file.flags |= *end == '!' ? OUTPUT_TRUNCATED : 0;
		file.flags |= *end == '+' ? OUTPUT_COMPLETE : 0;
		if (*end == '>') {
			file.flags |= OUTPUT_INNER_LINK;
			file.size = 7;
		}
		output_files_add(&files, &file);
	}
	output_files_sort(&files);
	return files;
}

static void expect_flagged(const struct output_files *files, uint32_t flag, const char *expected)
{
	SCOPED_BUF struct buf names = { 0 };

	for (size_t i = 0; i < files->count; i++)
		if (files->entries[i].flags & flag)
			buf_addf(&names, "%s%s", names.length ? " " : "", files->entries[i].name);
	assert_string_equal(buf_text(&names), expected);
}

static void an_interrupted_save_is_doubtful_as_a_whole(void **state)
{
	static const char *const cases[][3] = {
		/* the last generation, the changes, and the doubtful files */
		{ "m.pt@1 o.pt@9", "m.pt@61 o.pt@69", "" },
		{ "m.pt@1 o.pt@9", "m.pt@61", "m.pt" },
		{ "m.pt@1 o.pt@9", "m.pt@121 o.pt@69", "m.pt o.pt" },
		{ "m.pt@1 o.pt@9", "m.pt@61 o.pt@65!", "m.pt o.pt" },
		{ "m.pt@1 o.pt@9 s.json@9", "m.pt@61 o.pt@69", "m.pt o.pt" },
		{ "last.pt@1 best.pt@2", "last.pt@61", "" },
		{ "last.pt@1 epoch10.pt@2", "last.pt@61", "" },
		{ "config.json@0 last.pt@1", "last.pt@61", "" },
		{ "rank0.pt@1 rank1.pt@1", "rank1.pt@61", "rank1.pt" },
		{ "step-1/m.pt@1 step-1/s@2", "step-2/m.pt@3 step-2/s@4 step-3/m.pt@5",
		  "step-3/m.pt" },
		{ "step-1/0.bin@1 step-1/1.bin@1", "step-2/0.bin@3", "step-2/0.bin" },
		{ "step-1/a.bin@1 step-1/b.bin@1", "step-2/a.bin@3 step-2/b.bin@3-",
		  "step-2/a.bin step-2/b.bin" },
		{ "ckpt-1/step1/m.pt@1 ckpt-1/s@2", "ckpt-2/step2/m.pt@3 ckpt-2/s@4", "" },
		{ "epoch=1-loss=0.9.ckpt@1", "epoch=2-loss=0.75.ckpt@3", "" },
		{ "1.pt@1 1.hyps@1", "best@3> 2.hyps@4- 2.pt@5+ latest@6>", "2.hyps" },
		{ "1.pt@1 1.hyps@1", "2.pt@3+ best@4> 2.hyps@5-", "2.hyps" },
		{ "1.pt@1 1.hyps@1", "best@3> 2.hyps@4- 2.pt@5+", "2.hyps 2.pt best" },
		{ "1.pt@1 1.hyps@1", "2.hyps@4- 2.pt@5 latest@6>", "2.hyps 2.pt latest" },
		{ "1.pt@1 1.pkl@1", "2.pkl@4- 2.pt@5+ latest@6>", "2.pkl 2.pt latest" },
		{ "1.pt@1", "best@3> 2.pt@5!", "2.pt best" },
		{ "1.pt@1", "2.pt@2+ best@3> 3.pt@4!", "3.pt" },
		{ "", "m-1.pt@1 o-1.pt@2 m-2.pt@3", "m-2.pt" },
		{ "", "m-1.pt@1 m-2.pt@3!", "m-2.pt" },
		{ "", "checkpoint-5/m.pt@1", "checkpoint-5/m.pt" },
		{ "", "checkpoint-5/m.pt@1 checkpoint-5/trainer_state.json@2", "" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		FILES base = parse(cases[i][0], OUTPUT_WRITTEN),
		      changes = parse(cases[i][1], OUTPUT_WANTED);
		FILES files = output_files_copy(&base);

		output_files_update(&files, &changes);
		output_save_doubt(&(struct output_save){ &files, &base, .is_first = !base.count,
							 .tolerance_s = 0.25 });
		expect_flagged(&files, OUTPUT_DOUBTFUL, cases[i][2]);
	}
}

static void only_superseded_checkpoints_are_spare(void **state)
{
	static const char *const cases[][2] = {
		{ "checkpoint-9/m.pt@1 checkpoint-10/m.pt@2 m.pt@0", "checkpoint-9/m.pt" },
		{ "epoch0.pt@1 epoch1.pt@2", "epoch0.pt" },
		{ "step-5/m.pt@9 step-8/m.pt@2", "" },
		{ "checkpoint_0.pt@1 checkpoint_1.pt@2 checkpoint_2.pt@3", "" },
		{ "model-1-of-2.bin@1 model-2-of-2.bin@2 fold1/m.pt@1 fold2/m.pt@2", "" },
		{ "ckpt-1-of-2.bin@1 ckpt-2-of-2.bin@2", "" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		FILES files = parse(cases[i][0], 0);

		output_save_mark_spare(&files);
		expect_flagged(&files, BACKUP_SPARE, cases[i][1]);
	}
}

static enum output_pause look(struct output_watch *watch, const char *words, double now,
			      uint64_t step)
{
	FILES files = parse(words, OUTPUT_WANTED);

	return output_watch_update(watch, &(struct output_listing){ &files, now, now, step, true });
}

static void a_first_save_ends_with_the_next_step(void **state)
{
	SCOPED(output_watch_release) struct output_watch watch = { 0 };

	(void)state;
	assert_int_equal(look(&watch, "m.pt@1", 1, 7), OUTPUT_CHANGING);
	assert_int_equal(look(&watch, "m.pt@1", 60, 7), OUTPUT_CHANGING);
	assert_int_equal(look(&watch, "m.pt@1 o.pt@61", 61, 8), OUTPUT_CHANGING);
	assert_int_equal(look(&watch, "m.pt@1 o.pt@61", 64, 9), OUTPUT_PAUSED);
	assert_int_equal(look(&watch, "m.pt@1 o.pt@61", 72, 9), OUTPUT_OVER);
}

/* Returns the first listing, of ten per second, that finds a pause. */
static int find_pause(int save_period, int log_period)
{
	SCOPED(output_watch_release) struct output_watch watch = { 0 };

	for (int tick = 1; tick < 1000; tick++) {
		SCOPED_FREE char *words =
			xasprintf("m.pt@%d status.db@%d", tick / save_period, tick / log_period);

		if (look(&watch, words, 0.1 * tick, 0) != OUTPUT_CHANGING)
			return tick;
	}
	return -1;
}

static void frequent_saves_and_unknown_logs_leave_a_pause(void **state)
{
	(void)state;
	assert_in_range(find_pause(1000, 1000), 21, 22);
	assert_in_range(find_pause(10, 1000), 34, 39);
	assert_in_range(find_pause(1000, 1), 120, 130);
}

static void a_copy_may_have_a_rounded_time(void **state)
{
	FILES files = parse("a@7.25 b@7 c@7.125 d@5", 0);

	(void)state;
	assert_true(output_file_is_copy(&files.entries[1], &files.entries[0]));
	assert_false(output_file_is_copy(&files.entries[2], &files.entries[0]));
	assert_false(output_file_is_copy(&files.entries[3], &files.entries[0]));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_interrupted_save_is_doubtful_as_a_whole),
		cmocka_unit_test(only_superseded_checkpoints_are_spare),
		cmocka_unit_test(a_first_save_ends_with_the_next_step),
		cmocka_unit_test(frequent_saves_and_unknown_logs_leave_a_pause),
		cmocka_unit_test(a_copy_may_have_a_rounded_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
