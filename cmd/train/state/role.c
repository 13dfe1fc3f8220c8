/* The properties of each role. */
#include "cmd/train/state/role.h"

const struct role roles[] = {
	[ROLE_ATTENDED] = { .records = true,
			    .reports = true,
			    .has_logins = true,
			    .reuses_workers = true,
			    .uses_stores = true,
			    .drops_hosts = true },
	[ROLE_HANDING_OVER] = { .records = true,
				.reports = true,
				.has_logins = true,
				.yields_to_owners = true },
	[ROLE_COORDINATING] = { .receives_plan = true,
				.reuses_workers = true,
				.yields_to_owners = true },
};
