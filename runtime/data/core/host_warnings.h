/* Collects warnings about hosts, so that one that applies to several is printed once. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_HOST_WARNINGS_H
#define DSTRAIN_RUNTIME_DATA_CORE_HOST_WARNINGS_H

struct json;

struct host_warnings {
	struct json *hosts; /* maps each text to an object whose keys are its hosts */
};

void host_warnings_add(struct host_warnings *warnings, const char *host, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Logs each text as "host 'a': TEXT" or "hosts 'a', 'b': TEXT", and empties `warnings`. */
void host_warnings_flush(struct host_warnings *warnings);

#endif
