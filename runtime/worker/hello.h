/* Sends a worker's first message, which describes its binary and its machine. */
#ifndef DSTRAIN_RUNTIME_WORKER_HELLO_H
#define DSTRAIN_RUNTIME_WORKER_HELLO_H

struct outbox;

/* Returns the kills_file of struct control_hello; caller frees. */
char *hello_send(struct outbox *outbox);

#endif
