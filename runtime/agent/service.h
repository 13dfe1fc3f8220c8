/* The host's end of lib/protocol/service.h. */
#ifndef DSTRAIN_RUNTIME_AGENT_SERVICE_H
#define DSTRAIN_RUNTIME_AGENT_SERVICE_H

struct json;

/* Returns the next request on stdin; NULL at its end, or if it is invalid. Caller frees. */
struct json *service_receive(void);
/* Writes a message to `out`, and frees it. */
int service_send(int out, struct json *message);
/* Sends {key: text}. */
int service_send_text(int out, const char *key, const char *text);
/* Replies to each request until the end of stdin. Sends the progress of log_status, and keeps the
 * output of libraries off stdout. */
int service_run(struct json *(*reply_to)(const struct json *request));

#endif
