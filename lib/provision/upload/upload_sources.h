/* Tracks the hosts that have all of a run's files, from which a joining host can fetch them.
 * Thread-safe. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_SOURCES_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_SOURCES_H

#include <stdbool.h>

struct host;
struct hosts;
struct upload_sources;

struct upload_sources *upload_sources_new(void);
void upload_sources_free(struct upload_sources *sources); /* may be NULL */

/* Call these around every upload, so that joining hosts can wait for it to finish. */
void upload_sources_begin(struct upload_sources *sources);
void upload_sources_end(struct upload_sources *sources);
/* Joining hosts also wait while the first upload is deferred until after a probe. */
void upload_sources_defer(struct upload_sources *sources, bool is_deferred);
/* Like upload_sources_begin, for a joining host: while there is no source, first waits for other
 * uploads. Returns true and a source other than `joiner`, if there is one. */
bool upload_sources_join(struct upload_sources *sources, const struct host *joiner,
			 struct host *source, const volatile int *stop);

void upload_sources_add(struct upload_sources *sources,
			const struct host *host); /* borrows its strings */
void upload_sources_remove(struct upload_sources *sources, const struct host *host);
/* Removes all other sources: a run must not log in to a host that it has given up. */
void upload_sources_retain(struct upload_sources *sources, const struct hosts *hosts);

#endif
