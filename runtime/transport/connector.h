/* A thread that connects a rank to its peers, and reconnects broken connections to live hosts. */
#ifndef DSTRAIN_RUNTIME_CONNECTOR_H
#define DSTRAIN_RUNTIME_CONNECTOR_H

struct connector;
struct engine;
struct error;
struct rendezvous;
struct tls_setup;

/* Takes ownership of the rendezvous, even on failure. Borrows the engine, which must be new, and
 * the setup until connector_free. Erases the key in `setup` once no more connections can follow. */
struct connector *connector_new(struct rendezvous *rendezvous, struct engine *engine,
				struct tls_setup *setup, struct error *err);
/* Blocks until all peers are connected or a connection fails. */
int connector_wait(struct connector *connector, struct error *err);
void connector_free(struct connector *connector); /* before the engine; may be NULL */

#endif
