/* The hosts of a run, with their SSH settings and slots. */
#ifndef DSTRAIN_LIB_HOSTS_HOSTS_H
#define DSTRAIN_LIB_HOSTS_HOSTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/owner.h"

struct buf;
struct json;
struct opt_texts;
struct settings;
struct ssh_resolver;

/* The client that connects to a host. AUTO tries libssh2, then the user's OpenSSH client, and then,
 * inside a Slurm job, srun. */
enum host_client {
	HOST_CLIENT_AUTO,
	HOST_CLIENT_LIBSSH2,
	HOST_CLIENT_OPENSSH,
	HOST_CLIENT_SRUN,
	HOST_CLIENT_MPIRUN
};
extern const char *const host_client_words[]; /* indexed by enum host_client; NULL-terminated */

enum host_key_check { HOST_KEY_STRICT, HOST_KEY_ACCEPT_NEW, HOST_KEY_NO_CHECK };
extern const char *const host_check_words[]; /* indexed by enum host_key_check */

struct host_endpoint {
	const char *address;
	uint16_t port;
};

/*
 * A host, with the user's SSH configuration already applied. Strings are owned; NULL or an empty
 * list means unset. Paths have "~", tokens and variables expanded. As in ssh, missing files are
 * ignored.
 */
struct host {
	char *name;	/* as the user wrote it; used in messages and passed to ssh */
	char number[8]; /* position in its list, if it is named by its address; otherwise "" */
	bool local;	/* this machine, without SSH; the fields up to `slots` are unset */
	/* The SSH settings that the user gave, as lines of YAML, from which the others are derived.
	 */
	char *written;
	double resolved; /* clock_now() when the SSH configuration was applied; 0: it was not */
	char *ssh_config_file; /* read instead of the usual configuration files */
	char *address;	       /* host name or IP address to connect to */
	char *user;	       /* never NULL for SSH hosts */
	uint16_t port;
	int address_family; /* AF_INET, AF_INET6, or AF_UNSPEC for both */
	char *bind_address; /* local end of the connection */

	/* Configured key files, in order: private keys, or public keys whose private key is in the
	 * agent. If empty, default files such as ~/.ssh/id_ed25519 are used. */
	char **identities;
	size_t identity_count;
	bool agent_only;      /* IdentityFile none: use no key files, not even defaults */
	bool identities_only; /* offer only agent keys that match the files above */
	char *identity_agent; /* agent socket; "none": no agent; NULL: $SSH_AUTH_SOCK */
	char **certificates;  /* if empty, IDENTITY-cert.pub for each key file */
	size_t certificate_count;
	char *public_key_algorithms; /* "a,b" in order of preference; NULL: any */

	char **known_hosts; /* the user's files; new keys go to the first. If empty, the defaults in
			       ~/.ssh. "/dev/null" means no file. */
	size_t known_hosts_count;
	char **global_known_hosts; /* read next; if empty, the defaults in /etc/ssh */
	size_t global_known_hosts_count;
	bool hash_known_hosts; /* hash the names of newly added hosts */
	char *host_key_alias;  /* the host's name in known_hosts, without a port */
	char *host_key;	       /* pinned: "ssh-ed25519 AAAA..." or "SHA256:..." */
	enum host_key_check host_key_check;
	char *host_key_algorithms; /* "a,b" in order; NULL: any, known key types first */

	/* At most one of these two is set. */
	char *proxy_jump;    /* "user@host:port[,...]", in connection order */
	char *proxy_command; /* shell command, as ProxyCommand, with "%" tokens expanded */
	char *control_path;  /* OpenSSH control socket; may not exist */
	enum host_client client;
	double connect_timeout_s;
	double patience_s; /* longest outage that a run tolerates; 0: none. Set by commands */

	size_t slots;	 /* workers to start; at least 1 */
	bool one_slot;	 /* slots was not configured and defaults to one worker */
	double share;	 /* of each slot in a command's batches, relative to others; 0: unset */
	char *network;	 /* interface or CIDR subnet in which the worker binds an address */
	char *data_addr; /* exact address to bind instead */
	struct json *public_ports; /* object from each local port to its public number */
	char *ports;		   /* those local ports, or `ports:`, as a list for sock_ports */
	char **env;		   /* "NAME=value" */
	size_t env_count;
	char *group;	/* site, rack or NULL */
	char *python;	/* interpreter for scripts; may begin with "~/" */
	char *data_dir; /* start of relative paths with data.where: hosts; may begin with "~/" */
	char *gpus;	/* GPU indices, as "0,2"; "": none */
	struct owner owner;
};

struct hosts {
	struct host *entries;
	size_t count;
	size_t *index; /* hash table for hosts_add: indices into `entries`, plus one */
	size_t index_size;
	bool adds_up; /* a repeated host adds slots, as in mpirun, instead of being an error */
	struct ssh_resolver *resolver; /* while loading: SSH configuration; NULL: ignore it */
	const char *ssh_config_file;   /* while loading: for all hosts; may be NULL */
	enum host_client client;       /* while loading: client for all hosts; auto: unset */
	bool only_names;	       /* first loading pass: only collect names for `ssh -G` */
};

size_t hosts_slots(const struct hosts *hosts); /* the world size */
bool hosts_remote(const struct hosts *hosts);  /* true if any host is remote */
/* Returns the share of each rank, separated by spaces, or NULL if no host has one. Caller frees. */
char *hosts_shares(const struct hosts *hosts);
/* Prints native YAML to be stored. It has only the SSH settings that the user gave, so loading it
 * applies the SSH configuration of that time. */
void hosts_print(const struct hosts *hosts, struct buf *out);
void hosts_print_resolved(const struct hosts *hosts, struct buf *out); /* with all SSH settings */
char *host_print_written(const struct settings *given); /* for host.written; caller frees */
/* The local ports at which other hosts can reach this one, as a list for sock_ports: its
 * `ports`, or else `usual` (transport.port; may be NULL), or else "0" for any. */
const char *host_ports(const struct host *host, const char *usual);
/* Returns where other hosts dial a local port through NAT. `dialled` is the address that SSH
 * connected to. The result borrows that or `data_addr`. Its port is 0 if public_ports omits this
 * one. */
struct host_endpoint host_public(const struct host *host, const char *dialled, uint16_t port);
const char *host_family_word(const struct host *host); /* "inet", "inet6" or "any" */
/* Up to 0.5.0, list items without a name were numbered. Restores those names if `known`, the hosts
 * of a run or a links file, uses them. */
void hosts_keep_numbers(struct hosts *hosts, const struct opt_texts *known);
void host_release(struct host *host);
void hosts_release(struct hosts *hosts);

#endif
