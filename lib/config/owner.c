/* The conditions under which others may use a machine. */
#include "lib/config/owner.h"

#include <math.h>
#include <stdio.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/units.h"

enum { DAY = 24 * 60, SAMPLES = 5 };

static bool is_time(unsigned hour, unsigned minute)
{
	return minute < 60 && hour * 60 + minute <= DAY;
}

int owner_read_hours(struct owner *owner, const char *text, struct error *err)
{
	unsigned from[2], until[2];
	int end = 0;

	if (sscanf(text, "%2u:%2u-%2u:%2u%n", &from[0], &from[1], &until[0], &until[1], &end) < 4 ||
	    !end || text[end] || !is_time(from[0], from[1]) || !is_time(until[0], until[1]))
		return error_set(err, "invalid hours '%s'; expected a range such as 19:00-08:00",
				 text);
	owner->from = (int)(from[0] * 60 + from[1]) % DAY;
	owner->until = (int)(until[0] * 60 + until[1]) % DAY;
	if (owner->from == owner->until)
		return error_set(err,
				 "the range '%s' starts and ends at the same time; to allow the "
				 "whole day, omit this key",
				 text);
	return 0;
}

int owner_read_cpu(struct owner *owner, const char *text, struct error *err)
{
	double percent;
	int end = 0;

	if (sscanf(text, "%lf%%%n", &percent, &end) < 1 || !end || text[end] ||
	    !(percent >= 1 && percent <= 1e6))
		return error_set(err,
				 "invalid CPU share '%s'; expected a percentage of one core (at "
				 "least 1%%), such as 25%%",
				 text);
	owner->cpu = percent / 100;
	return 0;
}

void owner_print(const struct owner *owner, struct buf *out)
{
	if (owner->from != owner->until)
		buf_addf(out, "hours: %02d:%02d-%02d:%02d, ", owner->from / 60, owner->from % 60,
			 owner->until / 60, owner->until % 60);
	if (owner->cpu > 0)
		buf_addf(out, "cpu: %.9g%%, ", owner->cpu * 100);
	if (owner->gpu_bytes)
		buf_addf(out, "gpu: %zu, ", owner->gpu_bytes);
	buf_addf(out, "idle: %.9gs", owner->idle_s);
}

struct owner owner_parse(const char *text)
{
	struct owner owner = { .given = true };
	char value[32];

	for (const char *at = text; *at; at++) {
		if (sscanf(at, "hours: %31[^,]", value) == 1)
			owner_read_hours(&owner, value, IGNORE_ERROR);
		if (sscanf(at, "cpu: %31[^,]", value) == 1)
			owner_read_cpu(&owner, value, IGNORE_ERROR);
		sscanf(at, "gpu: %zu", &owner.gpu_bytes);
		sscanf(at, "idle: %lf", &owner.idle_s);
	}
	return owner;
}

bool owner_allows(const struct owner *owner, int minute)
{
	if (owner->from < owner->until)
		return minute >= owner->from && minute < owner->until;
	return minute >= owner->from || minute < owner->until;
}

bool owner_needs(const struct owner *owner, struct owner_load *load,
		 const struct owner_sample *sample, struct buf *why)
{
	bool above = owner->cpu > 0 && sample->cpu > owner->cpu;

	load->above = above ? load->above + 1 : 0;
	load->below = above ? 0 : load->below + 1;
	if (sample->busy)
		buf_addf(why, "found the file ~/" OWNER_FILE);
	else if (!owner_allows(owner, sample->minute))
		buf_addf(why, "available only from %02d:%02d to %02d:%02d", owner->from / 60,
			 owner->from % 60, owner->until / 60, owner->until % 60);
	else if (sample->input_s < owner->idle_s)
		buf_addf(why, "last keyboard input %s ago",
			 units_show_seconds(fmax(sample->input_s, 0)).text);
	else if (load->above >= SAMPLES)
		buf_addf(why, "other programs are using %.0f %% of a CPU core", sample->cpu * 100);
	else
		return false;
	return true;
}

bool owner_is_sure(const struct owner *owner, const struct owner_load *load)
{
	return owner->cpu == 0 || load->above >= SAMPLES || load->below >= SAMPLES;
}
