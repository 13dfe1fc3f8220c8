/* A worker's connection to the orchestrator: its first message, its input, EOF and timeouts. */
#include "runtime/worker/contact.h"

#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "lib/system/program.h"
#include "lib/system/sock.h"
#include "runtime/agent/address.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/device/cpu.h"
#include "runtime/device/openblas.h"

#define SILENCE_S 10.0

enum { READ_BYTES = 1 << 16 };

static void contact_apply(struct contact *contact, const struct orphan_terms *terms, bool listens)
{
	contact->terms = *terms;
	if (terms->wait_s == 0)
		return;
	outbox_outlive(contact->outbox);
	if (terms->outlives) /* also on the orchestrator's own host */
		prctl(PR_SET_PDEATHSIG, 0);
	if (listens && contact->adopters.fd < 0)
		orphan_listen(&contact->adopters, terms->run);
}

void contact_init(struct contact *contact, int in, struct outbox *outbox,
		  const struct orphan_terms *terms, bool adopted)
{
	*contact = (struct contact){ .in = in,
				     .outbox = outbox,
				     .adopters.fd = -1,
				     .heard = clock_now(),
				     .silence_s = SILENCE_S };
	contact_apply(contact, terms, !adopted);
}

void contact_set_terms(struct contact *contact, const struct orphan_terms *terms, double patience_s)
{
	contact->silence_s = fmax(SILENCE_S, sock_silence(patience_s));
	contact_apply(contact, terms, true);
}

void contact_read(struct contact *contact, struct buf *input, double deadline)
{
	struct pollfd polls[] = { { .fd = contact->lost ? -1 : contact->in, .events = POLLIN },
				  { .fd = contact->adopters.fd, .events = POLLIN } };
	ssize_t got;

	if (poll(polls, 2, clock_poll_ms(deadline)) <= 0)
		return;
	if (polls[1].revents && orphan_accept(&contact->adopters, IGNORE_ERROR) == 0) {
		outbox_close(contact->outbox);
		contact->heard = clock_now();
		contact->replaced = true;
	} else if (polls[0].revents) {
		got = file_read_more(input, contact->in, READ_BYTES);
		contact->closed = got == 0 || (got < 0 && errno != EAGAIN);
		if (got > 0)
			contact->heard = clock_now();
	}
}

/* An orphan would take remaining input as a sign that the connection is in use again. */
void contact_detach(struct contact *contact)
{
	int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

	if (null >= 0) {
		dup2(null, contact->in);
		close(null);
	}
	outbox_close(contact->outbox);
	contact->replaced = true;
}

static enum contact_verdict contact_leave(struct contact *contact)
{
	contact->lost = true;
	return contact->terms.wait_s > 0 ? CONTACT_LEAVE : CONTACT_EXIT;
}

enum contact_verdict contact_verdict(struct contact *contact, bool in_view, bool finished)
{
	double silent_s = clock_now() - contact->heard;

	if (silent_s > contact->silence_s + contact->terms.wait_s) {
		log_error("no message for %.0f s from the machine that started the run; exiting",
			  contact->silence_s + contact->terms.wait_s);
		return CONTACT_EXIT;
	}
	if (contact->lost)
		return CONTACT_STAY;
	if (contact->replaced)
		return contact_leave(contact);
	/* End of file after a silence: the connection broke, but the orchestrator may be alive. */
	if (contact->closed)
		return !finished && (contact->terms.outlives || silent_s > CONTROL_SILENT_S)
			       ? contact_leave(contact)
			       : CONTACT_EXIT;
	if (!in_view || silent_s <= contact->silence_s)
		return CONTACT_STAY;
	log_warn("no message for %g s from the machine that started the run; keeping the weights "
		 "in memory until it reconnects",
		 contact->silence_s);
	return contact_leave(contact);
}

/* Identifies this program: a copy by the checksum of its file, as a run marks its program so;
 * otherwise by the build, as the orchestrator started its own file. */
static void identify(char hex[DIGEST_HEX])
{
	const char *run = getenv("DSTRAIN_RUN");

	if (run && *run)
		program_own_checksum(hex);
	else
		program_build_id(hex);
}

/* Kernels of matrix products; the caller frees them. */
static char *products_kernels(void)
{
	const char *openblas = openblas_name();

	return openblas ? xasprintf("%s and %s", cpu_kernel(), openblas) : xstrdup(cpu_kernel());
}

char *contact_send_hello(const struct contact *contact)
{
	struct utsname system;
	char digest[DIGEST_HEX] = "";
	char release[] = DSTRAIN_VERSION;
	struct control_hello hello = { .release = release, .digest = digest };
	struct buf frame = { 0 };

	uname(&system);
	identify(digest);
	hello.machine = system.machine;
	hello.address = address_reached_by();
	hello.kernel = products_kernels();
	hello.kills_file = limit_kills_file();
	hello.pid = (uint32_t)getpid();
	hello.cores = (uint32_t)sysconf(_SC_NPROCESSORS_ONLN);
	hello.memory_bytes = limit_memory().bytes;
	hello.wall_s = clock_wall();
	control_put_hello(&frame, &hello);
	outbox_send(contact->outbox, &frame);
	free(hello.address);
	free(hello.kernel);
	return hello.kills_file;
}
