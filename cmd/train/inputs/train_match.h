/* The census of a run whose hosts hold different columns: matches their rows and joins their
 * schemas. `replies` has each host's reply, in the order of `hosts`. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_MATCH_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_MATCH_H

struct error;
struct hosts;
struct json;
struct part;

/* Checks that each host has one rank, and that the hosts are those of the census, if it has any. */
int train_match_check(const struct json *census, const struct hosts *hosts, struct error *err);
/* Checks the recipe's column names, if all hosts have read their headers. Keeps `err` otherwise. */
int train_match_names(const struct hosts *hosts, struct json *const *replies, struct error *err);
/* Adds "matched", "unmatched" and "dropped" to the census, given the digests of the IDs. */
int train_match_rows(struct json *census, const struct hosts *hosts, struct json *const *replies,
		     struct error *err);
/* Adds "schemas" and the "schema" of the joined table, given an object of the hosts' summaries. */
int train_match_columns(struct json *census, const struct part *format,
			const struct json *summaries, struct error *err);

#endif
