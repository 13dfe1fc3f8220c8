/* Converts a host's SSH configuration to hosts file settings; see ssh_config(5). */
#ifndef DSTRAIN_LIB_HOSTS_SSH_CONFIG_H
#define DSTRAIN_LIB_HOSTS_SSH_CONFIG_H

#include "lib/config/setting.h"
#include "lib/hosts/ssh_lines.h"

/* A host's settings that do not come from the configuration; NULL: not given. */
struct ssh_given {
	const char *name, *user, *port, *address;
};

/* Built-in parser for machines without ssh. The lines must outlive the settings. */
void ssh_config_read(struct settings *out, const struct ssh_lines *lines,
		     const struct ssh_given *given);

/* Adds a line's setting if dstrain uses it and no earlier line has set it. */
void ssh_config_take(struct settings *settings, const struct ssh_line *line);
/* Expands the tokens in HostName, as `ssh -G` does before printing it. */
void ssh_config_expand_address(struct settings *settings, const char *name);
/* Expands tokens, variables and "~" as ssh does, and drops settings that equal the default. */
void ssh_config_finish(struct settings *settings, const struct ssh_given *given, const char *home);

/* "%" followed by this byte means "%C" of OpenSSH before 9.7, whose hash omits the jump host. */
enum { SSH_TOKEN_OLD_HASH = 1 };

char *ssh_login_name(void); /* caller frees */
char *ssh_login_here(void); /* "USER@MACHINE" of this process; caller frees */

#endif
