/* Finds a model by its name on the Hugging Face hub: in a cache, or by downloading it. */
#ifndef DSTRAIN_LIB_HUB_HUB_H
#define DSTRAIN_LIB_HUB_HUB_H

#include <stdbool.h>

#include "lib/hub/download.h"

struct error;

struct hub_request {
	const char *name;   /* see hub_is_name */
	const char *commit; /* NULL: the branch main */
	const char *token;  /* NULL: that of the token file, if any */
	bool offline;	    /* never download; HF_HUB_OFFLINE has the same effect */
	/* Checks a folder that has only config.json, before anything else is downloaded. */
	int (*check)(const char *folder, struct error *err);
};

struct hub_model {
	char *folder; /* caller frees */
	char commit[COMMIT_HEX];
};

/* Returns the access token from the environment, or NULL, and removes it there: local workers,
 * srun, mpirun and queued jobs would inherit it. Later calls return the same token. */
const char *hub_take_token(void);
/* True for "OWNER/MODEL" or "MODEL" with the characters that the hub allows. */
bool hub_is_name(const char *name);
/* Looks in the cache of Hugging Face's libraries, then in ours, and otherwise downloads the model
 * into ours. A cached model needs no network access. Call it from the main thread. */
int hub_find(struct hub_model *out, const struct hub_request *request, struct error *err);

#endif
