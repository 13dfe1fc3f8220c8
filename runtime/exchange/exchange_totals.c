/* Running totals of an exchange, which the training thread reads while exchanges may be running. */
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/exchange_internal.h"

#include <pthread.h>
#include <stdlib.h>

#include "lib/base/memory.h"

struct totals {
	pthread_mutex_t lock; /* guards all below */
	struct coder_report report;
	int64_t saved;
};

void exchange_publish(struct exchange *exchange)
{
	struct totals *totals = exchange->totals;

	if (!totals)
		return;
	pthread_mutex_lock(&totals->lock);
	totals->report = coder_report(exchange->coder);
	totals->saved = exchange->saved;
	pthread_mutex_unlock(&totals->lock);
}

void exchange_set_background(struct exchange *exchange, bool background)
{
	if (exchange->totals)
		pthread_mutex_destroy(&exchange->totals->lock);
	free(exchange->totals);
	exchange->totals = background ? xcalloc(1, sizeof(*exchange->totals)) : NULL;
	if (background)
		pthread_mutex_init(&exchange->totals->lock, NULL);
	exchange_publish(exchange);
}

struct coder_report exchange_report(const struct exchange *exchange)
{
	struct coder_report report;

	if (!exchange->totals)
		return coder_report(exchange->coder);
	pthread_mutex_lock(&exchange->totals->lock);
	report = exchange->totals->report;
	pthread_mutex_unlock(&exchange->totals->lock);
	return report;
}

void exchange_count_coded(struct exchange *exchange, size_t bytes, size_t count)
{
	coder_count(exchange->coder, bytes, count);
	exchange->saved += (int64_t)(count * sizeof(float)) - (int64_t)bytes;
	exchange_publish(exchange);
}

int64_t exchange_saved(const struct exchange *exchange)
{
	int64_t saved;

	if (!exchange->totals)
		return exchange->saved;
	pthread_mutex_lock(&exchange->totals->lock);
	saved = exchange->totals->saved;
	pthread_mutex_unlock(&exchange->totals->lock);
	return saved;
}
