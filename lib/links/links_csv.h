/* Internal to links_file.c: reads links from a table. */
#ifndef DSTRAIN_LIB_LINKS_LINKS_CSV_H
#define DSTRAIN_LIB_LINKS_LINKS_CSV_H

struct error;
struct links;
struct problems;

/* Parses `text`, the contents of `path`, and the matrix in `rtt_path` unless that is NULL. */
int links_csv_read(struct links *out, const char *text, const char *path, const char *rtt_path,
		   struct problems *problems, struct error *err);

#endif
