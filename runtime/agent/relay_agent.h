/*
 * The service `relay`: one end of a connection between two ranks that goes through the
 * orchestrator. The only request is {address, port} to connect to a rank, or {} to accept a
 * connection. The reply is {}, {port} or {error}. From then on, stdin and stdout carry the
 * connection.
 */
#ifndef DSTRAIN_RUNTIME_AGENT_RELAY_AGENT_H
#define DSTRAIN_RUNTIME_AGENT_RELAY_AGENT_H

int relay_agent_main(void); /* returns -1 after a failure */

#endif
