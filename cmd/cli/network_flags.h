/* Reads the hosts and links that flags name. The errors within a file are printed to stderr. */
#ifndef DSTRAIN_CMD_CLI_NETWORK_FLAGS_H
#define DSTRAIN_CMD_CLI_NETWORK_FLAGS_H

struct error;
struct hosts;
struct links;
struct links_script;

/* Like hosts_load, links_load and links_load_classes. */
int network_flags_hosts(struct hosts *out, const char *spec, struct error *err);
int network_flags_links(struct links *out, const char *path, const char *rtt, struct error *err);
int network_flags_classes(struct links *out, struct links_script *script, const char *path,
			  const char *rtt, struct error *err);
/* Applies hosts_keep_numbers for the hosts of a run, or else of a links file. Either may be NULL.
 * Their other readers report errors. */
void network_flags_keep_numbers(struct hosts *hosts, const char *run_dir, const char *links_path);
/* Copies the links between `hosts`, in their order. */
int network_flags_select(struct links *out, const struct links *all, const struct hosts *hosts,
			 struct error *err);

#endif
