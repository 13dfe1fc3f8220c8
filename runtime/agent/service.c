/* The host's end of lib/protocol/service.h. */
#include "runtime/agent/service.h"

#include <stdio.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/protocol/service.h"
#include "lib/system/divert.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

struct json *service_receive(void)
{
	SCOPED_FREE char *line = NULL;
	size_t size = 0;
	ssize_t length = getline(&line, &size, stdin);

	return length > 0 ? json_parse(line, (size_t)length, IGNORE_ERROR) : NULL;
}

int service_send(int out, struct json *message)
{
	SCOPED_BUF struct buf line = { 0 };

	json_print(message, 0, &line);
	json_free(message);
	buf_add(&line, "\n", 1);
	return file_write_all(out, line.data, line.length);
}

int service_send_text(int out, const char *key, const char *text)
{
	struct json *message = json_object_new();

	json_add_text(message, key, text);
	return service_send(out, message);
}

static void send_status(void *out, const char *report)
{
	service_send_text(*(int *)out, SERVICE_STATUS, report);
}

int service_run(struct json *(*reply_to)(const struct json *request))
{
	int out = divert_begin(), status = 0;
	struct json *request;

	log_status_redirect(send_status, &out);
	while (status == 0 && (request = service_receive())) {
		status = service_send(out, reply_to(request));
		json_free(request);
	}
	log_status_redirect(NULL, NULL);
	return status;
}
