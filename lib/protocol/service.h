/*
 * The protocol of `dstrain agent SERVICE`, which the orchestrator starts on a host. Both ends are
 * the same build, so the messages may change.
 *
 * The agent first prints an empty line and the greeting; a login shell may print anything before.
 * Requests and replies are JSON objects, one per line. An object with SERVICE_STATUS is no reply,
 * but a report for log_status_relay. The services `cache` and `outputs` carry files, so they use
 * the blocks of block.h after the greeting.
 */
#ifndef DSTRAIN_LIB_PROTOCOL_SERVICE_H
#define DSTRAIN_LIB_PROTOCOL_SERVICE_H

#define SERVICE_GREETING "dstrain-agent"
#define SERVICE_STATUS	 "log_status"

#endif
