/* Unsolicited messages of a process group: notices and store queries. */
#include "runtime/script/group_mail.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"
#include "runtime/script/group_store.h"
#include "runtime/transport/transport.h"

#define TAG_NOTICE (NET_TAG_UNSOLICITED | NET_TAG_SCRIPT)
#define TAG_QUERY  (TAG_NOTICE + 1)
#define TAG_ANSWER (TAG_NOTICE + 2)

static const double CHECK_S = 0.2; /* interval between checks for a lost peer */

struct group_mail {
	struct net *net;
	pthread_mutex_t lock; /* guards the fields below */
	pthread_cond_t change;
	struct buf notices, answer;
	struct group_store store;
	bool *dropped; /* [world] the script has had a notice of that */
	bool closed;
};

static void mail_arrived(void *arg, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct group_mail *mail = arg;
	SCOPED_BUF struct buf answer = { 0 };
	struct error ignored; /* the peer that asked is lost */

	pthread_mutex_lock(&mail->lock);
	if (tag == TAG_QUERY) {
		group_store_query(&mail->store, bytes, length, &answer);
	} else if (tag == TAG_ANSWER) {
		buf_add(&mail->answer, bytes, length);
	} else {
		wire_put_u32(&mail->notices, (uint32_t)peer);
		wire_put_bytes(&mail->notices, length ? bytes : "", length);
	}
	pthread_cond_broadcast(&mail->change);
	pthread_mutex_unlock(&mail->lock);
	if (tag == TAG_QUERY)
		net_notify(mail->net, peer, TAG_ANSWER, answer.data, answer.length, &ignored);
}

/* The caller holds the lock. */
static void announce_drops(struct group_mail *mail)
{
	static const char notice[] = "[\"lost\"]";

	for (int peer = 0; peer < net_world(mail->net); peer++)
		if (!mail->dropped[peer] && net_is_dropped(mail->net, peer)) {
			mail->dropped[peer] = true;
			wire_put_u32(&mail->notices, (uint32_t)peer);
			wire_put_bytes(&mail->notices, notice, strlen(notice));
		}
}

/* Waits until `from` has contents, and moves them. Fails if `peer` is lost, unless it is -1. */
static int mail_await(struct group_mail *mail, struct buf *from, int peer, struct buf *out,
		      struct error *err)
{
	int status = 0;

	pthread_mutex_lock(&mail->lock);
	while (from->length == 0 && status == 0) {
		if (mail->closed)
			status = error_set(err, "the process group has been closed");
		else if (peer < 0 && !net_is_tolerant(mail->net))
			pthread_cond_wait(&mail->change, &mail->lock);
		else if (peer < 0 || (status = net_check(mail->net, peer, err)) == 0)
			thread_wait(&mail->change, &mail->lock, clock_now() + CHECK_S);
		if (peer < 0)
			announce_drops(mail);
	}
	*out = *from;
	*from = (struct buf){ 0 };
	pthread_mutex_unlock(&mail->lock);
	return status;
}

struct group_mail *group_mail_new(struct net *net)
{
	struct group_mail *mail = xcalloc(1, sizeof(*mail));

	mail->net = net;
	mail->dropped = xcalloc((size_t)net_world(net), sizeof(*mail->dropped));
	pthread_mutex_init(&mail->lock, NULL);
	clock_cond_init(&mail->change);
	net_serve_script(net, mail_arrived, mail);
	return mail;
}

void group_mail_close(struct group_mail *mail)
{
	pthread_mutex_lock(&mail->lock);
	mail->closed = true;
	pthread_cond_broadcast(&mail->change);
	pthread_mutex_unlock(&mail->lock);
}

void group_mail_free(struct group_mail *mail)
{
	net_serve_script(mail->net, NULL, NULL);
	buf_release(&mail->notices);
	buf_release(&mail->answer);
	group_store_release(&mail->store);
	pthread_cond_destroy(&mail->change);
	pthread_mutex_destroy(&mail->lock);
	free(mail->dropped);
	free(mail);
}

int group_mail_post(struct group_mail *mail, int peer, const struct buf *notice, struct error *err)
{
	return net_notify(mail->net, peer, TAG_NOTICE, notice->data, notice->length, err);
}

int group_mail_collect(struct group_mail *mail, struct buf *out, struct error *err)
{
	return mail_await(mail, &mail->notices, -1, out, err);
}

int group_mail_query(struct group_mail *mail, const struct buf *query, struct buf *answer,
		     struct error *err)
{
	if (net_rank(mail->net) == 0) {
		pthread_mutex_lock(&mail->lock);
		group_store_query(&mail->store, query->data, query->length, answer);
		pthread_mutex_unlock(&mail->lock);
		return 0;
	}
	if (net_notify(mail->net, 0, TAG_QUERY, query->data, query->length, err) < 0)
		return -1;
	return mail_await(mail, &mail->answer, 0, answer, err);
}
