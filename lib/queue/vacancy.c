/* The checks that a reclaimed host must pass before it is returned. */
#include "lib/queue/vacancy.h"

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/backup/catalog.h"
#include "lib/provision/connection/host_session.h"
#include "lib/queue/job_queue.h"
#include "lib/rundir/control_client.h"
#include "lib/ssh/ssh.h"

#define STATUS_S 1.0
#define KILL_S	 10.0

/* True if the run trains without the host. Its checkpoint has then reached its new hosts. */
static bool has_moved(const struct queue_job *job, const struct queue_host *host)
{
	SCOPED_JSON struct json *status = NULL;
	const struct json *members, *hosts;

	control_client_ask(job->run_dir, control_client_request("status"), STATUS_S, &status);
	members = json_get(status, "members");
	if (!json_size(members))
		return !host->used && json_get_count(status, "step", 0) > 0;
	hosts = json_get(json_at(members, json_size(members) - 1), "hosts");
	for (size_t i = 0; i < json_size(hosts); i++)
		if (json_has_text(json_at(hosts, i), "host", host->name))
			return false;
	return true;
}

int vacancy_check_jobs(const struct job_queue *queue, const struct queue_loan *loan,
		       struct error *err)
{
	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];
		const struct queue_host *host = queue_job_host(job, loan->machine);
		bool runs = queue_job_slots(job) > 0;

		if (!host || !host->visited ||
		    (runs && !host->has && job->run_dir && has_moved(job, host)))
			continue;
		if (runs && host->used)
			return error_set(err, "job %u has not left it yet", job->id);
		if (job->state != QUEUE_REMOVED && !job->succeeded && job->run_dir &&
		    !catalog_is_collected(job->run_dir))
			return error_set(err,
					 "it may have the only copy of a checkpoint of job %u, "
					 "until that job resumes or is removed",
					 job->id);
	}
	return 0;
}

int vacancy_check_host(const struct queue_loan *loan, bool kills, struct error *err)
{
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	struct ssh *ssh;
	int status = 0;

	if (queue_loan_load(&hosts, loan, err) < 0 ||
	    ssh_connect_anew(&ssh, hosts.entries, NULL, err) < 0)
		return -1;
	if (kills)
		status = host_kill(ssh, hosts.entries->env[hosts.entries->env_count - 1], "",
				   KILL_S, err);
	ssh_close(ssh);
	if (status > 0)
		error_set(err, "our processes there have not exited yet");
	return status;
}
