/* Refuses a job that does not fit in the memory of its hosts. */
#include "cmd/train/inputs/train_memory.h"

#include <math.h>
#include <string.h>

#include "cmd/recipe/job_load.h"
#include "cmd/train/inputs/inputs_env.h"
#include "cmd/train/inputs/train_inputs.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/provision/connection/host_session.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/gpu/device.h"
#include "runtime/job/job_fit.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"

struct fitting {
	const struct job *job;
	struct model_env model;
	const struct hosts *hosts;
	const struct host_sessions *sessions; /* NULL: remote hosts have not been queried */
	bool elastic;
	double sample_bytes;
};

static const struct host_session *session_of(const struct fitting *fitting, const struct host *host)
{
	for (size_t i = 0; fitting->sessions && i < fitting->sessions->count; i++)
		if (strcmp(fitting->sessions->entries[i].host->name, host->name) == 0)
			return &fitting->sessions->entries[i];
	return NULL;
}

/* Unknown limits are infinite. If a GPU may be used, the host is assumed to need less. */
static void set_limits(struct fit_host *fit, const struct fitting *fitting, const struct host *host)
{
	const struct host_session *session = session_of(fitting, host);

	fit->bytes = session && session->memory_bytes ? (double)session->memory_bytes : INFINITY;
	fit->process_bytes =
		session && session->process_bytes ? (double)session->process_bytes : INFINITY;
	fit->gpu = PART_AS(&fitting->job->device, struct device)->has_gpus &&
		   (host->local || !session || session->has_gpus);
	if (host->local) {
		struct limit_memory limit = limit_memory();

		fit->bytes = (double)limit.bytes;
		fit->process_bytes = (double)limit.process_bytes;
	}
}

/* The planner may still change the cuts, and the order of the hosts. */
static bool is_placed(const struct job *job, const struct hosts *hosts)
{
	return job_stages(job) == 1 || (job_stages(job) && job->parallel.blocks.count &&
					(job->parallel.order.count || hosts->count == 1));
}

static int fit_hosts(const struct fitting *fitting, bool warns, struct error *err)
{
	const struct hosts *hosts = fitting->hosts;
	const struct job *job = fitting->job;
	struct fit_host fit = { .world = hosts_slots(hosts),
				.mapped_bytes = fitting->sample_bytes,
				.elastic = fitting->elastic };
	double total = 0;

	if (job_stages(job) && job_parallel_check_world(job, fit.world, err) < 0)
		return 0; /* spare hosts of an elastic run */
	for (size_t i = 0; i < hosts->count; i++, fit.first += fit.count) {
		const struct host *host = &hosts->entries[i];
		int status;

		fit.count = host->slots;
		set_limits(&fit, fitting, host);
		total += fmin(fit.bytes, (double)fit.count * fit.process_bytes);
		status = is_placed(job, hosts) ? job_fit(job, &fitting->model, &fit, err) : 0;
		if (status < 0)
			return error_prefix(err, "%s", host->name);
		if (status > 0 && warns)
			log_warn("%s: %s", host->name, err->text);
	}
	return is_placed(job, hosts) ? 0
				     : job_fit_total(job, &fitting->model, fit.world, total, err);
}

int train_memory_check(const struct job_load *load, const struct hosts *hosts, struct error *err)
{
	struct fitting fitting = { &load->job, load->model_env, hosts,
				   .sample_bytes = load->sample_bytes };

	return fit_hosts(&fitting, true, err);
}

int train_memory_check_links(const struct job_load *load, const struct links *links,
			     const size_t *slots, size_t world, struct error *err)
{
	const struct device *device = PART_AS(&load->job.device, struct device);
	struct fit_host fit = { .world = world, .mapped_bytes = load->sample_bytes };

	for (size_t h = 0; h < links->hosts && load->model_env.plan_only;
	     h++, fit.first += fit.count) {
		const struct link_host *machine = &links->machines[h];
		int status;

		fit.count = slots[h];
		fit.bytes = fmin(machine->memory_bytes, INFINITY); /* NAN loses */
		fit.process_bytes = fmin(machine->rank_memory_bytes, INFINITY);
		fit.gpu = device->needs_gpus ||
			  (device->has_gpus && !isnan(machine->gpu_memory_bytes));
		fit.integrated = machine->gpu_integrated > 0;
		status = job_fit(&load->job, &load->model_env, &fit, err);
		if (status < 0)
			return error_prefix(err, "%s", links->names[h]);
		if (status > 0)
			log_warn("%s: %s", links->names[h], err->text);
	}
	return 0;
}

/* Reads the shape of the samples if that may save an upload. Large tables are not parsed for it. */
static bool describe_data(struct model_env *out, const struct inputs_env *env)
{
	const struct job *job = &env->load->job;
	const struct data_format *format = PART_AS(&job->data, struct data_format);
	SCOPED(dataset_release) struct dataset data = { 0 };
	struct error ignored; /* training reports it */
	int status = -1;

	if (job_data_on_hosts(job))
		return false;
	if (format->describe_stored && job->model_params.pretrained && !format->store)
		status = format->describe_stored(job->data.params, &data, &ignored);
	else if (format->describe || format->describe_stored || train_inputs_are_small(env->inputs))
		status = dataset_describe(&job->data, job->params.seed, &data, &ignored);
	if (status == 0)
		*out = job_model_env(job, &data);
	return status == 0;
}

/* Each rank repeats the check, and warns in doubtful cases. */
int train_memory_admit(const struct inputs_env *env, const struct host_sessions *sessions,
		       struct error *err)
{
	struct fitting fitting = { &env->load->job, env->load->model_env, env->hosts,
				   sessions,	    env->members != NULL, env->load->sample_bytes };
	bool uploads = !sessions;

	for (size_t i = 0; sessions && i < sessions->count; i++)
		uploads |= sessions->entries[i].lacks_program || sessions->entries[i].lacks_data;
	if (!fitting.job->data.entry ||
	    !(fitting.model.plan_only || (uploads && describe_data(&fitting.model, env))))
		return 0;
	return fit_hosts(&fitting, !sessions, err);
}
