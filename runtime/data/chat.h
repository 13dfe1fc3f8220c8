/* The data format "chat". */
#ifndef DSTRAIN_RUNTIME_DATA_CHAT_H
#define DSTRAIN_RUNTIME_DATA_CHAT_H

struct part;

/* Returns data.template, or NULL if it is not set or the data has another format. */
const char *chat_template_path(const struct part *format);

#endif
