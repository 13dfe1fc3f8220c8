/* Collects warnings about hosts, so that one that applies to several is printed once. */
#include "runtime/data/core/host_warnings.h"

#include <stdarg.h>
#include <stdio.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/system/log.h"

void host_warnings_add(struct host_warnings *warnings, const char *host, const char *format, ...)
{
	char text[4096];
	const struct json *before;
	struct json *hosts;
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	if (!warnings->hosts)
		warnings->hosts = json_object_new();
	before = json_get(warnings->hosts, text);
	hosts = before ? json_clone(before) : json_object_new();
	json_add_bool(hosts, host, true);
	json_add(warnings->hosts, text, hosts);
}

void host_warnings_flush(struct host_warnings *warnings)
{
	SCOPED_JSON struct json *all = TAKE(warnings->hosts);

	for (size_t i = 0; i < json_size(all); i++) {
		const struct json *hosts = json_at(all, i);
		SCOPED_BUF struct buf names = { 0 };

		for (size_t k = 0; k < json_size(hosts); k++)
			buf_addf(&names, "%s'%s'", k ? ", " : "", json_key_at(hosts, k));
		log_warn("host%s %s: %s", json_size(hosts) == 1 ? "" : "s", buf_text(&names),
			 json_key_at(all, i));
	}
}
