/* The components of a tokenizer.json: objects with a "type", which a Sequence may combine. */
#ifndef DSTRAIN_RUNTIME_DATA_TEXT_COMPONENT_H
#define DSTRAIN_RUNTIME_DATA_TEXT_COMPONENT_H

struct error;
struct json;

typedef int component_visit(void *arg, const struct json *component, struct error *err);

/* Visits a component, or each one in the member `list` of a Sequence. A missing or null component
 * is skipped. */
int component_each(const struct json *component, const char *list, component_visit *visit,
		   void *arg, struct error *err);
const char *component_type(const struct json *component); /* "" if it has none */
/* Reports that the formatted subject is not supported, and returns -1. */
int component_refuse(struct error *err, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

#endif
