/* Walks the components of a tokenizer.json, and refuses those that are not implemented. */
#include "runtime/data/text/component.h"

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/utf8.h"

int component_each(const struct json *component, const char *list, component_visit *visit,
		   void *arg, struct error *err)
{
	const struct json *items = json_get(component, list);

	if (!component || json_unset(component))
		return 0;
	if (!json_has_text(component, "type", "Sequence"))
		return visit(arg, component, err);
	if (!json_list(items))
		return error_set(err, "a Sequence has no list '%s'", list);
	for (size_t i = 0; i < json_size(items); i++)
		if (component_each(json_at(items, i), list, visit, arg, err) < 0)
			return -1;
	return 0;
}

const char *component_type(const struct json *component)
{
	return json_get_text_or(component, "type", "");
}

int component_refuse(struct error *err, const char *format, ...)
{
	va_list args;
	SCOPED_FREE char *subject = NULL;

	va_start(args, format);
	subject = xvasprintf(format, args);
	va_end(args);
	utf8_mask_controls(subject);
	error_set(err, "%.200s is not supported; train with a PyTorch script instead", subject);
	return -1;
}
