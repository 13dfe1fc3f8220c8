/* The conditions under which others may use a machine: the `owner` key of hosts files. */
#ifndef DSTRAIN_LIB_CONFIG_OWNER_H
#define DSTRAIN_LIB_CONFIG_OWNER_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;

/* Passes the conditions to a worker, in the format of owner_print. */
#define OWNER_VARIABLE "DSTRAIN_OWNER"
/* A file in the home directory that signals that the owner needs the machine. */
#define OWNER_FILE ".dstrain-busy"

/* Zeroed: the machine has no owner. */
struct owner {
	bool given;
	int from, until;  /* minutes of the day between which others may use it; equal: always */
	double cpu;	  /* owner's CPU use, in cores, that is tolerated; 0: no limit */
	double idle_s;	  /* required time since the last terminal input; 0: none */
	size_t gpu_bytes; /* owner's GPU memory that is tolerated; 0: no limit */
};

/* The state of the machine, excluding low-priority processes. */
struct owner_sample {
	int minute;	/* of the day, in the machine's time zone */
	double cpu;	/* average cores in use since the last sample */
	double input_s; /* time since the last input at a terminal */
	bool busy;	/* OWNER_FILE exists */
};

/* Counts consecutive samples above and below the CPU limit. Starts zeroed. */
struct owner_load {
	unsigned above, below;
};

/* Reads "19:00-08:00". */
int owner_read_hours(struct owner *owner, const char *text, struct error *err);
/* Reads "25%", a share of one core. */
int owner_read_cpu(struct owner *owner, const char *text, struct error *err);
/* Appends "hours: 19:00-08:00, cpu: 25%, idle: 900s", omitting unset conditions. */
void owner_print(const struct owner *owner, struct buf *out);
/* Parses the output of owner_print. */
struct owner owner_parse(const char *text);
bool owner_allows(const struct owner *owner, int minute); /* checks only the hours */
/* True if the owner needs the machine; appends the reason to `why`. A load begins or ends only
 * after several consecutive samples, to ignore short background tasks. */
bool owner_needs(const struct owner *owner, struct owner_load *load,
		 const struct owner_sample *sample, struct buf *why);
/* True if there have been enough samples to decide. */
bool owner_is_sure(const struct owner *owner, const struct owner_load *load);

#endif
