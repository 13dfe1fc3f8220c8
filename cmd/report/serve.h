/* Serves the report over HTTP, to browsers on this machine. */
#ifndef DSTRAIN_CMD_REPORT_SERVE_H
#define DSTRAIN_CMD_REPORT_SERVE_H

#include <stdint.h>

struct error;
struct page;

/* Listens on 127.0.0.1 (port 0: any free port), prints the URL with its secret token, and blocks
 * until a stop signal arrives. */
int serve(const struct page *page, uint16_t port, struct error *err);

#endif
