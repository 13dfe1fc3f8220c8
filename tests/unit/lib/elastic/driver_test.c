/* The driver of a run: single decisions, and seeded histories of a simulated cluster. */
#include "tests/support/unit.h"

#include "lib/base/memory.h"
#include "lib/elastic/driver.h"

#define PATIENCE_S 600.0
#define LINK_S	   20.0

static struct driver new_driver(bool elastic)
{
	return (struct driver){ .elastic = elastic, .patience_s = PATIENCE_S, .link_s = LINK_S };
}

/* Returns a driver whose first attempt has ended at time 10, after step 100. */
static struct driver after(bool elastic, enum supervise_end end)
{
	struct driver driver = new_driver(elastic);

	assert_int_equal(driver_next(&driver, &(struct driver_facts){ .now = 1, .ranks = 2 }),
			 DRIVER_TRAIN);
	driver_report(&driver, &(struct driver_attempt){ .end = end,
							 .now = 10,
							 .began = true,
							 .step = 100,
							 .steps = 1000,
							 .stepped = 9 });
	return driver;
}

static void a_fixed_run_ends_with_its_first_attempt(void **state)
{
	(void)state;
	for (enum supervise_end end = SUPERVISE_DONE; end <= SUPERVISE_LOST; end++) {
		struct driver driver = after(false, end);
		struct driver_facts facts = { .now = 11, .ranks = 2, .stop = true };

		assert_int_equal(driver_next(&driver, &facts), DRIVER_END);
		assert_int_equal(driver.end, end);
	}
}

static void a_fixed_run_continues_if_an_attempt_asks_for_it(void **state)
{
	const struct driver_facts facts = { .now = 1, .ranks = 2 };
	struct driver driver = new_driver(false);

	(void)state;
	for (enum supervise_end end = SUPERVISE_STOPPED; end <= SUPERVISE_LOST; end++) {
		assert_int_equal(driver_next(&driver, &facts), DRIVER_TRAIN);
		assert_false(driver.inherits);
		driver_report(&driver,
			      &(struct driver_attempt){
				      .end = end, .began = true, .again = true, .step = 3 });
	}
	assert_int_equal(driver_next(&driver, &facts), DRIVER_TRAIN);
	driver_report(&driver, &(struct driver_attempt){ .end = SUPERVISE_LOST, .began = true });
	assert_int_equal(driver_next(&driver, &facts), DRIVER_END);
	assert_int_equal(driver.end, SUPERVISE_LOST);
}

static void a_stop_during_a_restart_of_a_fixed_run_loses_nothing(void **state)
{
	const struct driver_attempt shrinks = {
		.end = SUPERVISE_STOPPED, .began = true, .again = true, .step = 3, .saved = 3
	};
	const struct driver_facts stop = { .now = 2, .ranks = 1, .saved = 3, .stop = true };

	(void)state;
	for (int launched = 0; launched < 2; launched++) {
		struct driver driver = new_driver(false);

		driver_report(&driver, &shrinks);
		if (launched)
			driver_report(&driver, &(struct driver_attempt){ .end = SUPERVISE_ABORTED,
									 .stop = true });
		assert_int_equal(driver_next(&driver, &stop), DRIVER_END);
		assert_int_equal(driver.end, SUPERVISE_STOPPED);
	}
}

static void a_command_restarts_until_it_has_failed_too_often(void **state)
{
	static const struct driver_attempt attempts[] = {
		{ .end = SUPERVISE_FAILED, .began = true },
		{ .end = SUPERVISE_STOPPED, .began = true }, /* for a change of hosts */
		{ .end = SUPERVISE_ABORTED, .began = true }, /* the same, and it did not exit */
		{ .end = SUPERVISE_LOST },		     /* a host could not be reached */
		{ .end = SUPERVISE_LOST, .began = true },
		{ .end = SUPERVISE_LOST, .began = true, .paused = true },
		{ .end = SUPERVISE_FAILED, .began = true, .paused = true },
		{ .end = SUPERVISE_FAILED, .began = true },
	};
	const struct driver_facts facts = { .now = 1, .ranks = 2 };
	struct driver driver = new_driver(true);

	(void)state;
	driver.restarts = true;
	driver.max_restarts = 2;
	for (size_t i = 0; i < ARRAY_SIZE(attempts); i++) {
		assert_int_equal(driver_next(&driver, &facts), DRIVER_TRAIN);
		driver_report(&driver, &attempts[i]);
	}
	assert_int_equal(driver_next(&driver, &facts), DRIVER_END);
	assert_int_equal(driver.end, SUPERVISE_FAILED);
}

static void weights_are_saved_unless_the_next_hosts_hold_them(void **state)
{
	struct driver stays = after(true, SUPERVISE_LOST), moves = stays;
	struct driver_facts facts = { .now = 11, .ranks = 1, .kept = 100, .unasked = 2 };

	(void)state;
	assert_int_equal(driver_next(&moves, &facts), DRIVER_SAVE);
	facts.kept_next = true;
	assert_int_equal(driver_next(&stays, &facts), DRIVER_TRAIN);
	assert_true(stays.inherits);
	facts = (struct driver_facts){ .now = 12, .ranks = 1, .saved = 100, .unasked = 2 };
	assert_int_equal(driver_next(&moves, &facts), DRIVER_TRAIN);
	assert_false(moves.inherits);
}

static void a_failed_run_saves_before_it_ends(void **state)
{
	struct driver driver = after(true, SUPERVISE_FAILED);
	struct driver_facts facts = { .now = 11, .ranks = 2, .kept = 100, .kept_next = true };

	(void)state;
	assert_int_equal(driver_next(&driver, &facts), DRIVER_SAVE);
	facts.saved = 100;
	facts.kept = 0;
	assert_int_equal(driver_next(&driver, &facts), DRIVER_END);
	assert_int_equal(driver.end, SUPERVISE_FAILED);
}

/* Returns the first action other than waiting and adopting; facts->now has its time. */
static enum driver_action outwait(struct driver *driver, struct driver_facts *facts, double most)
{
	enum driver_action action;

	while (((action = driver_next(driver, facts)) == DRIVER_WAIT || action == DRIVER_ADOPT) &&
	       facts->now < most)
		facts->now += 0.5;
	return action;
}

static void a_spare_host_waits_for_the_weights_as_long_as_a_fixed_run_would(void **state)
{
	struct driver driver = after(true, SUPERVISE_LOST);
	struct driver_facts facts = { .now = 11, .unasked = 1 };

	(void)state;
	assert_int_equal(driver_next(&driver, &facts), DRIVER_ADOPT);
	outwait(&driver, &facts, 300); /* this machine is offline */
	facts.ranks = 1;
	assert_int_equal(outwait(&driver, &facts, 1000), DRIVER_TRAIN);
	assert_true(facts.now >= 300 + LINK_S && facts.now <= 305 + LINK_S);
}

static void a_slow_search_for_an_unreachable_host_ends(void **state)
{
	(void)state;
	for (size_t ranks = 0; ranks < 2; ranks++) {
		struct driver driver = after(true, SUPERVISE_LOST);
		struct driver_facts facts = { .now = 11, .ranks = ranks, .unasked = 1 };
		enum driver_action action;

		while ((action = driver_next(&driver, &facts)) == DRIVER_WAIT ||
		       action == DRIVER_ADOPT) {
			facts.now += action == DRIVER_ADOPT ? 30 : 0.5;
			assert_true(facts.now < (ranks ? LINK_S : PATIENCE_S) + 90);
		}
		assert_int_equal(action, ranks ? DRIVER_TRAIN : DRIVER_END);
	}
}

static void the_wait_for_hosts_has_a_limit_except_for_owners(void **state)
{
	struct driver driver = after(true, SUPERVISE_LOST);
	struct driver_facts facts = { .now = 11, .owned = true };

	(void)state;
	assert_int_equal(outwait(&driver, &facts, 5000), DRIVER_WAIT);
	facts.owned = false;
	assert_int_equal(outwait(&driver, &facts, 9000), DRIVER_END);
	assert_true(facts.now == 5000 + PATIENCE_S);
	assert_true(driver.timed_out);
	assert_int_equal(driver.end, SUPERVISE_LOST);
}

static void attempts_without_progress_end_after_three_tries_and_the_patience(void **state)
{
	struct driver driver = after(true, SUPERVISE_LOST);
	struct driver_attempt attempt = { .end = SUPERVISE_LOST, .now = 2 * PATIENCE_S };

	(void)state;
	for (int i = 0; i < 3; i++) {
		assert_false(driver.ended);
		driver_report(&driver, &attempt);
	}
	assert_true(driver.ended);
	assert_int_equal(driver.end, SUPERVISE_LOST);
}

static void a_change_saves_first_unless_the_staying_ranks_have_everything(void **state)
{
	static const struct {
		struct driver_change change;
		enum supervise_pause pause;
	} cases[] = {
		{ { .ranks = 2, .next_ranks = 2, .staying = 1 }, SUPERVISE_CONTINUE },
		{ { .ranks = 2, .next_ranks = 3, .staying = 2, .settling = true },
		  SUPERVISE_CONTINUE },
		{ { .ranks = 2, .removed = true }, SUPERVISE_CONTINUE },
		{ { .ranks = 2, .next_ranks = 2, .staying = 2, .skips = true }, SUPERVISE_LEAVE },
		{ { .ranks = 2, .next_ranks = 2, .skips = true, .settling = true },
		  SUPERVISE_CONTINUE },
		{ { .ranks = 2, .next_ranks = 3, .staying = 2 }, SUPERVISE_LEAVE },
		{ { .ranks = 2, .next_ranks = 1, .staying = 1, .identical = true },
		  SUPERVISE_LEAVE },
		{ { .ranks = 2, .next_ranks = 1, .staying = 1 }, SUPERVISE_SAVE },
		{ { .ranks = 1, .next_ranks = 2, .identical = true }, SUPERVISE_SAVE },
		{ { .ranks = 1, .next_ranks = 1, .removed = true, .identical = true },
		  SUPERVISE_SAVE },
		{ { .ranks = 1, .next_ranks = 1, .evicted = true, .identical = true },
		  SUPERVISE_SAVE },
		{ { .ranks = 1, .evicted = true, .settling = true }, SUPERVISE_SAVE },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_int_equal(driver_pause(&cases[i].change), cases[i].pause);
}

/* A cluster in which some worker always survives, though perhaps behind a broken connection. */
struct world {
	uint64_t random;
	struct driver_facts facts;
	uint64_t step;	 /* last completed one */
	uint64_t hidden; /* step that disconnected workers hold */
	double online;	 /* time from which they can be reached */
	unsigned dead;	 /* hosts that never answer, so that each adoption waits for a timeout */
	bool churns;	 /* the members change before a checkpoint is due */
};

static unsigned draw(struct world *world, unsigned count)
{
	world->random = world->random * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(world->random >> 33) % count;
}

static void simulate_attempt(struct world *world, struct driver *driver)
{
	static const enum supervise_end ends[] = { SUPERVISE_LOST,    SUPERVISE_LOST,
						   SUPERVISE_LOST,    SUPERVISE_STOPPED,
						   SUPERVISE_STOPPED, SUPERVISE_ABORTED };
	struct driver_facts *facts = &world->facts;
	struct driver_attempt attempt = { .end = ends[draw(world, ARRAY_SIZE(ends))] };

	assert_int_equal(driver->inherits ? facts->kept : facts->saved, world->step);
	assert_true(!driver->inherits || facts->kept_next);
	attempt.began = attempt.end == SUPERVISE_STOPPED || draw(world, 3) > 0;
	if (attempt.end == SUPERVISE_LOST && draw(world, 20) == 0)
		attempt.end = SUPERVISE_FAILED;
	world->step += attempt.began ? draw(world, world->churns ? 3 : 50) : 0;
	if (attempt.began && !world->churns && draw(world, 4) == 0)
		facts->saved = world->step;
	facts->kept = attempt.began || driver->inherits ? world->step : 0;
	world->dead = draw(world, 4) == 0;
	facts->unasked = 2 + world->dead;
	world->hidden = 0;
	world->online = facts->now;
	if (attempt.end == SUPERVISE_LOST && draw(world, 3) == 0) {
		world->hidden = facts->kept;
		world->online += draw(world, 400);
		facts->kept = 0;
	}
	attempt.now = attempt.stepped = facts->now;
	attempt.step = world->step;
	attempt.saved = facts->saved;
	driver_report(driver, &attempt);
}

/* The starting machine is lost, perhaps with a host. The user resumes from the last checkpoint. */
static void simulate_resume(struct world *world, struct driver *driver)
{
	struct driver_facts *facts = &world->facts;

	*driver = new_driver(true);
	driver->step = facts->saved;
	driver->unsaved = true;
	world->hidden = world->hidden ? world->hidden : facts->kept;
	world->dead = draw(world, 2);
	facts->kept = 0;
	facts->unasked = 2 + world->dead;
}

static void simulate_adoption(struct world *world)
{
	struct driver_facts *facts = &world->facts;
	bool reached = facts->now >= world->online;

	facts->now += world->dead ? draw(world, 5) + 2 : 0;
	if (!reached)
		return;
	facts->kept = world->hidden ? world->hidden : facts->kept;
	facts->unasked = world->dead;
	world->hidden = 0;
}

/* A full disk delays a checkpoint, or prevents it: only then are steps lost. Returns the delay. */
static double simulate_save(struct world *world)
{
	struct driver_facts *facts = &world->facts;
	double delay_s = draw(world, 4) == 0 ? draw(world, 3600) : 0;

	if (delay_s < 3000)
		facts->saved = facts->kept;
	world->step = facts->saved;
	facts->kept = 0;
	facts->now += delay_s;
	return delay_s;
}

static void simulate_run(uint64_t seed)
{
	struct world world = { .random = seed, .facts.now = 1, .churns = seed % 4 == 0 };
	struct driver_facts *facts = &world.facts;
	struct driver driver = new_driver(true);
	double trained = 0;

	for (enum driver_action action = DRIVER_WAIT; action != DRIVER_END; facts->now += 1) {
		assert_true(facts->now < 1e6 && facts->now < trained + 2 * PATIENCE_S);
		/* A spare host may answer some seconds before those that hold the weights. */
		facts->ranks = facts->now + 10 >= world.online ? draw(&world, 4) : 0;
		facts->kept_next = draw(&world, 3) > 0;
		facts->stop |= draw(&world, 2000) == 0;
		action = driver_next(&driver, facts);
		if (action == DRIVER_TRAIN) {
			trained = facts->now;
			simulate_attempt(&world, &driver);
			if (draw(&world, 10) == 0)
				simulate_resume(&world, &driver);
		} else if (action == DRIVER_SAVE) {
			trained += simulate_save(&world);
		} else if (action == DRIVER_ADOPT) {
			simulate_adoption(&world);
		}
	}
	if (world.hidden > facts->saved) /* the user is told, and can resume from them */
		assert_true(driver.searching && facts->unasked > 0);
	else
		assert_int_equal(facts->saved, world.step);
}

static void no_history_loses_a_step_that_a_worker_holds(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 2000; seed++)
		simulate_run(seed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_fixed_run_ends_with_its_first_attempt),
		cmocka_unit_test(a_fixed_run_continues_if_an_attempt_asks_for_it),
		cmocka_unit_test(a_stop_during_a_restart_of_a_fixed_run_loses_nothing),
		cmocka_unit_test(a_command_restarts_until_it_has_failed_too_often),
		cmocka_unit_test(weights_are_saved_unless_the_next_hosts_hold_them),
		cmocka_unit_test(a_failed_run_saves_before_it_ends),
		cmocka_unit_test(a_spare_host_waits_for_the_weights_as_long_as_a_fixed_run_would),
		cmocka_unit_test(a_slow_search_for_an_unreachable_host_ends),
		cmocka_unit_test(the_wait_for_hosts_has_a_limit_except_for_owners),
		cmocka_unit_test(attempts_without_progress_end_after_three_tries_and_the_patience),
		cmocka_unit_test(a_change_saves_first_unless_the_staying_ranks_have_everything),
		cmocka_unit_test(no_history_loses_a_step_that_a_worker_holds),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
