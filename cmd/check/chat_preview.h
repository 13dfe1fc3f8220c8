/* The part of dstrain check that shows which tokens of a conversation are trained on. */
#ifndef DSTRAIN_CMD_CHECK_CHAT_PREVIEW_H
#define DSTRAIN_CMD_CHECK_CHAT_PREVIEW_H

struct buf;
struct dataset;
struct json;

/* Appends the text for a result of chat_report. `data` has the text of each token. */
void chat_preview(const struct json *report, const struct dataset *data, struct buf *out);

#endif
