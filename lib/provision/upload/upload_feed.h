/*
 * Sends files from this machine to one host's agent. An SSH channel carries at most one window of
 * 2 MiB per round trip, and a TCP connection about two. While that limits the rate, the feed adds
 * channels and connections, up to BLOCK_CHANNELS.
 */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_FEED_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_FEED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;
struct json;
struct provision_files;
struct upload_agent;
struct upload_feed;

/* Starts to send the `files` of a transfer request, from its `offsets` on. Call it right after the
 * request was sent. Everything is borrowed until upload_feed_end. */
struct upload_feed *upload_feed_start(struct upload_agent *agent,
				      const struct provision_files *files,
				      const struct json *request);
/* Handles a heartbeat of this transfer; -1 if sending has failed. */
int upload_feed_beat(struct upload_feed *feed, const struct json *beat, struct error *err);
/* Stops and frees it, and returns the number of bytes sent. Unless the agent is `lost`, the last
 * block is completed, so that requests can follow. */
uint64_t upload_feed_end(struct upload_feed *feed, bool lost);

#endif
