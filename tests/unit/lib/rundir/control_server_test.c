/* Asking an orchestrator: questions and answers over a real socket, and who is dropped. */
#include "tests/support/unit.h"

#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/control_server.h"
#include "lib/rundir/layout.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/local.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "tests/support/scratch.h"

/* Requests that the handlers got. */
struct handlers {
	size_t stops;
	double grace_s;
	bool now;
};

static void tell(void *arg, struct json *out)
{
	(void)arg;
	json_add_text(out, "state", "training");
}

static void stop(void *arg, double grace_s, bool now)
{
	struct handlers *handlers = arg;

	handlers->stops++;
	handlers->grace_s = grace_s;
	handlers->now = now;
}

static struct control_server *open_server(struct handlers *handlers)
{
	const struct control_handlers row = { .status = tell, .stop = stop, .arg = handlers };
	struct error err;
	struct control_server *server = control_server_open(".", NULL, &err);

	assert_non_null(server);
	control_handlers(server, &row);
	return server;
}

/* As the orchestrator's loop does. */
static void turn(struct control_server *server)
{
	struct pollfd polls[CONTROL_SERVER_POLLS];

	control_server_polls(server, polls);
	poll(polls, CONTROL_SERVER_POLLS, 0);
	control_server_move(server, polls);
}

static struct control_client dial(const char *word)
{
	struct json *question = control_client_request(word);
	struct control_client client;
	struct error err;

	assert_int_equal(control_client_open(&client, ".", question, &err), 0);
	json_free(question);
	return client;
}

/* The next answer's kind, and its text if it has one. */
static int answer_is(struct control_server *server, struct control_client *client, const char *kind,
		     const char *text)
{
	struct json *answer = NULL;
	struct error err;
	int got;

	turn(server);
	got = control_client_next(client, clock_now() + 60, &answer, &err);
	if (got > 0) {
		assert_string_equal(json_get_text(answer, "kind"), kind);
		if (text)
			assert_string_equal(json_get_text(answer, "text"), text);
	}
	json_free(answer);
	return got;
}

static void status_is_told_and_that_is_all(void **state)
{
	struct handlers handlers = { 0 };
	struct control_server *server = open_server(&handlers);
	struct control_client client = dial("status");
	struct stat about;

	(void)state;
	assert_int_equal(stat(RUNDIR_SOCKET, &about), 0);
	assert_int_equal(about.st_mode & 0777, 0600);
	assert_int_equal(answer_is(server, &client, "status", NULL), 1);
	assert_int_equal(answer_is(server, &client, "", NULL), -1);
	control_client_close(&client);
	control_server_close(server, NULL);
	assert_false(file_exists(RUNDIR_SOCKET));
}

static void who_asks_to_stop_waits_for_the_result(void **state)
{
	struct handlers handlers = { 0 };
	struct control_server *server = open_server(&handlers);
	struct json *question = control_client_request("stop"), *result = json_object_new();
	struct control_client plain = dial("stop"), graceful;
	struct error err;

	(void)state;
	assert_int_equal(answer_is(server, &plain, "status", NULL), 1);
	assert_true(handlers.stops == 1 && isnan(handlers.grace_s) && !handlers.now);
	json_add_real(question, "grace_s", 2.5);
	json_add_bool(question, "now", true);
	assert_int_equal(control_client_open(&graceful, ".", question, &err), 0);
	assert_int_equal(answer_is(server, &graceful, "status", NULL), 1);
	assert_true(handlers.stops == 2 && handlers.grace_s == 2.5 && handlers.now);
	json_add_text(result, "kind", "result");
	control_server_close(server, result);
	assert_int_equal(answer_is(NULL, &plain, "result", NULL), 1);
	assert_int_equal(answer_is(NULL, &graceful, "result", NULL), 1);
	control_client_close(&plain);
	control_client_close(&graceful);
	json_free(question);
	json_free(result);
}

static void who_is_attached_hears_what_was_and_what_is_said(void **state)
{
	struct handlers handlers = { 0 };
	struct control_server *server = open_server(&handlers);
	struct control_client client, other;

	(void)state;
	assert_false(control_server_wants_progress(server));
	log_error("before");
	turn(server);
	client = dial("attach");
	assert_int_equal(answer_is(server, &client, "status", NULL), 1);
	assert_int_equal(answer_is(server, &client, "message", "dstrain: error: before"), 1);
	log_error("after");
	log_progress("not this");
	assert_int_equal(answer_is(server, &client, "message", "dstrain: error: after"), 1);
	assert_true(control_server_wants_progress(server));
	control_server_progress(server, "step 1", "1");
	assert_false(control_server_wants_progress(server));
	assert_int_equal(answer_is(server, &client, "picture", NULL), 1);
	other = dial("attach");
	assert_int_equal(answer_is(server, &other, "status", NULL), 1);
	assert_int_equal(answer_is(server, &other, "message", "dstrain: error: before"), 1);
	assert_int_equal(answer_is(server, &other, "message", "dstrain: error: after"), 1);
	assert_int_equal(answer_is(server, &other, "picture", NULL), 1);
	control_client_close(&client);
	control_client_close(&other);
	control_server_close(server, NULL);
	log_error("nobody listens");
}

static void nonsense_is_refused(void **state)
{
	static const char *const texts[] = { "\n", "x\n", "[]\n", "{}\n", "{\"ask\": \"rm\"}\n" };
	struct handlers handlers = { 0 };
	struct control_server *server = open_server(&handlers);
	struct error err;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		struct iovec part = { (void *)(uintptr_t)texts[i], strlen(texts[i]) };
		struct control_client client = { 0 };

		assert_int_equal(local_connect(&client.fd, ".", RUNDIR_SOCKET, &err), 0);
		assert_int_equal(sock_write(client.fd, &part, 1, &err), strlen(texts[i]));
		assert_int_equal(answer_is(server, &client, "error", "invalid request"), 1);
		assert_int_equal(answer_is(server, &client, "", NULL), -1);
		control_client_close(&client);
	}
	assert_int_equal(handlers.stops, 0);
	control_server_close(server, NULL);
}

static void who_does_not_read_is_dropped_and_the_others_are_not(void **state)
{
	struct handlers handlers = { 0 };
	struct control_server *server = open_server(&handlers);
	struct control_client deaf = dial("attach"), good = dial("attach");
	char *long_line = xcalloc(1, 40001);
	size_t heard = 0;

	(void)state;
	memset(long_line, 'x', 40000);
	assert_int_equal(answer_is(server, &good, "status", NULL), 1);
	for (size_t i = 0; i < 400; i++) {
		control_server_progress(server, long_line, "x");
		heard += answer_is(server, &good, "picture", NULL) == 1;
	}
	assert_int_equal(heard, 400);
	while (sock_read(deaf.fd, long_line, 40000, &(struct error){ "" }) > 0)
		;
	assert_int_equal(sock_read(deaf.fd, long_line, 40000, &(struct error){ "" }), -1);
	free(long_line);
	control_client_close(&deaf);
	control_client_close(&good);
	control_server_close(server, NULL);
}

static void more_than_are_let_in_are_sent_away(void **state)
{
	struct handlers handlers = { 0 };
	struct control_server *server = open_server(&handlers);
	struct control_client seats[CONTROL_SERVER_CLIENTS], last;

	(void)state;
	for (size_t i = 0; i < CONTROL_SERVER_CLIENTS; i++) {
		seats[i] = dial("attach");
		assert_int_equal(answer_is(server, &seats[i], "status", NULL), 1);
	}
	last = dial("attach");
	assert_int_equal(answer_is(server, &last, "", NULL), -1);
	control_client_close(&last);
	for (size_t i = 0; i < CONTROL_SERVER_CLIENTS; i++)
		control_client_close(&seats[i]);
	turn(server);
	last = dial("attach"); /* now there is room */
	assert_int_equal(answer_is(server, &last, "status", NULL), 1);
	control_client_close(&last);
	control_server_close(server, NULL);
}

static void a_long_path_is_no_hindrance(void **state)
{
	char *dir = xasprintf("%0100d/%0100d", 1, 2), *path = path_join(dir, "door");
	int listener, fd;
	struct error err;

	(void)state;
	assert_int_equal(dir_make(dir, &err), 0);
	assert_int_equal(local_connect(&fd, dir, "door", &err), -1);
	assert_int_equal(local_listen(&listener, dir, "door", &err), 0);
	assert_int_equal(local_connect(&fd, dir, "door", &err), 0);
	assert_true(local_peer_is_ours(fd));
	close(fd);
	close(listener);
	assert_int_equal(local_connect(&fd, dir, "door", &err), -1);	 /* nobody there */
	assert_int_equal(local_listen(&listener, dir, "door", &err), 0); /* in its place */
	close(listener);
	free(path);
	free(dir);
}

static void nobody_asks_where_there_is_no_post(void **state)
{
	(void)state;
	turn(NULL);
	control_server_poll(NULL);
	control_server_end_log(NULL);
	control_handlers(NULL, NULL);
	assert_false(control_server_wants_progress(NULL));
	control_server_close(NULL, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(status_is_told_and_that_is_all),
		cmocka_unit_test(who_asks_to_stop_waits_for_the_result),
		cmocka_unit_test(who_is_attached_hears_what_was_and_what_is_said),
		cmocka_unit_test(nonsense_is_refused),
		cmocka_unit_test(who_does_not_read_is_dropped_and_the_others_are_not),
		cmocka_unit_test(more_than_are_let_in_are_sent_away),
		cmocka_unit_test(a_long_path_is_no_hindrance),
		cmocka_unit_test(nobody_asks_where_there_is_no_post),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
