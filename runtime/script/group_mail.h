/* Unsolicited messages of a process group: notices from one script to another, and queries to the
 * store, which rank 0 holds. All functions are thread-safe. */
#ifndef DSTRAIN_RUNTIME_SCRIPT_GROUP_MAIL_H
#define DSTRAIN_RUNTIME_SCRIPT_GROUP_MAIL_H

struct buf;
struct error;
struct group_mail;
struct net;

struct group_mail *group_mail_new(struct net *net);
/* Makes all waits fail, now and later. */
void group_mail_close(struct group_mail *mail);
void group_mail_free(struct group_mail *mail);

/* Sends a notice without waiting. Notices from one rank arrive in order. */
int group_mail_post(struct group_mail *mail, int peer, const struct buf *notice, struct error *err);
/* Waits for notices and moves them to the empty buffer `out`, each as its sender (u32) and its
 * bytes (wire_put_bytes). A dropped rank appears as the sender of ["lost"]. */
int group_mail_collect(struct group_mail *mail, struct buf *out, struct error *err);
/* Runs group_store_query on rank 0 and waits for the answer. One query may run at a time. */
int group_mail_query(struct group_mail *mail, const struct buf *query, struct buf *answer,
		     struct error *err);

#endif
