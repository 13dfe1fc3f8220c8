/*
 * The control plane: framed messages between the orchestrator and a worker process, over the
 * worker's stdin and stdout. A frame is magic u32, type u16, rank u16, length u32, payload; all
 * little-endian. Text before the first frame, such as a login banner, is skipped.
 */
#ifndef DSTRAIN_LIB_PROTOCOL_CONTROL_H
#define DSTRAIN_LIB_PROTOCOL_CONTROL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/checkpoint/best.h"
#include "lib/protocol/drift.h"
#include "lib/protocol/traffic.h"
#include "lib/protocol/view.h"
#include "lib/quality/sketch.h"

struct error;

enum { CONTROL_VERSION = 2, CONTROL_LARGEST = 1 << 24, CONTROL_CHUNK = 1 << 18 };
enum { CONTROL_KEY_BYTES = 32 };

/* Per-host directory shared by all users, with one file per slot ("0", "1", ...) that its worker
 * locks with flock. Each file holds control_plan.owner, the rank's GPU index and "host=NAME".
 * $DSTRAIN_SLOTS overrides the directory. */
#define CONTROL_SLOTS_DIR "/tmp/dstrain-slots"

#define CONTROL_FETCH_WEIGHTS (UINT64_C(1) << 32)

/* Value of control_plan.plan if the plan will be chosen once the model is known. */
#define CONTROL_PLAN_PENDING "pending"

#define CONTROL_BEAT_S	 0.5 /* heartbeat interval, in both directions */
#define CONTROL_SILENT_S 3.0 /* silence after which a worker counts as lost */

enum control_type {
	/* worker to orchestrator */
	CONTROL_HELLO = 1, /* struct control_hello */
	CONTROL_LISTENING, /* struct control_address of one rank */
	CONTROL_READY,	   /* struct control_ready; the rank waits for START */
	CONTROL_STEP,	   /* struct control_step */
	CONTROL_EVAL,	   /* struct control_step, of an evaluation */
	CONTROL_FILE,	   /* struct control_chunk; in both directions, to save or restore */
	CONTROL_FILES_END, /* u64 step: this rank's part of the checkpoint is complete */
	CONTROL_HELD,	   /* u64 step: answer to HOLD; the rank will not begin that step */
	CONTROL_DONE,	   /* u64 step: steps completed */
	CONTROL_FAILED,	   /* struct control_failure */
	CONTROL_BEAT,	   /* struct control_beat from a worker; empty from the orchestrator */
	CONTROL_ROW,	   /* struct control_row: a benchmark result; from rank 0 */
	CONTROL_SURVEY,	   /* text: progress of a probe, as JSON; from rank 0 */
	CONTROL_TRIAL,	   /* see trial.h; from rank 0 */
	CONTROL_STATE,	   /* struct straggler_state, sent during a slow step */
	CONTROL_CLASSES,   /* u64 step, then class_scores of an evaluation; before its EVAL */
	CONTROL_SUSPENDED, /* u64 pid of the rank's suspended program; 0: it has resumed */
	CONTROL_WARNING,   /* text: a warning from the rank's script */
	CONTROL_OUTLINE,   /* text: JSON with the tensors of the model that a command has built */
	CONTROL_PLACE,	   /* text: answer to STACK, such as "train.py:12 in main"; "": unknown */
	CONTROL_FINISH,	   /* the rank's script has left its loop, which completes the run */
	/* text, from rank 0: JSON with a "decision" that takes effect (lib/plan/choice.h), and
	   the "links" on which it is based */
	CONTROL_DECISION,
	CONTROL_IN_USE, /* text: other runs on this host, by user; from its first worker */
	CONTROL_OWNER,	/* text: why the owner reclaimed the host; from its first worker */
	CONTROL_OUT, /* the ranks' retained state (view.h), after BREAK; the worker then re-executes
			itself and sends a new hello */

	/* orchestrator to worker */
	CONTROL_PLAN,  /* struct control_plan */
	CONTROL_PEERS, /* u32 count, then a struct control_address each, in rank order */
	CONTROL_START, /* text: the store for checkpoints, if any; after the files to restore */
	/* Two texts, the final recipe and plan (as in struct control_plan); the answer to the first
	   OUTLINE if the plan is CONTROL_PLAN_PENDING. */
	CONTROL_SETTLED,
	CONTROL_HOLD,  /* empty: pause before a step not yet begun, and report it with HELD */
	CONTROL_UNTIL, /* u64 step: train until that step, save a checkpoint and exit */
	CONTROL_LAST,  /* like UNTIL, but treat the step as the last and evaluate too */
	CONTROL_SAVE,  /* u64 step: save a checkpoint at that step and continue; ends HOLD */
	CONTROL_BREAK, /* u64 step: leave the view at that step; UINT64_MAX: immediately */
	CONTROL_STACK, /* empty: log the Python stack of the rank's script */
	CONTROL_ABORT, /* empty: exit immediately */
	/* empty: the connection is being dropped; keep the state and wait to be adopted */
	CONTROL_DETACH,
	/* u64 former rank, between views: send that rank's retained state as files, then FILES_END.
	   With CONTROL_FETCH_WEIGHTS added, send only the weights. */
	CONTROL_FETCH,

	/* u64, in both directions: a worker requests a relay and receives its local port. Bits 0 to
	   15: the port, or in a request the size of lost packets; 16 to 31: the connection index;
	   32 to 47: the peer */
	CONTROL_RELAY,
	CONTROL_STATUS, /* text, from a worker: progress of a conversion; see log_status_relay */
	CONTROL_STDOUT, /* bytes that the command of rank 0 has written, like the next one */
	CONTROL_STDERR,
	CONTROL_REPORT, /* text: JSON from the rank's command; see watch_take_report */
	CONTROL_DROP,	/* u64 rank, to a worker: that rank is lost, and the others continue */
	CONTROL_HURRY,	/* empty, to a worker: a stop leaves no time for averaging the weights */
	CONTROL_TYPES
};

/* Connection index in CONTROL_RELAY that reports a failed direct connection; forwarded to the
 * peer. */
enum { CONTROL_RELAY_REPORT = 0xffff };

struct control_frame {
	enum control_type type;
	unsigned rank;
	const void *payload; /* points into the reader; valid until the next control_next */
	size_t length;
};

/* Identity of a worker. Strings are owned. */
struct control_hello {
	uint32_t version; /* CONTROL_VERSION; on a mismatch, the rest is not read */
	char *release;	  /* release of dstrain, for messages */
	char *digest;	  /* checksum of the program, or its build ID on the same host */
	char *machine;	  /* "x86_64" */
	char *address;	  /* address of the host's SSH server; "" without SSH */
	char *kernel;	  /* GEMM kernel; results of different kernels differ in the last digits */
	char *kills_file; /* see limit_kills_file */
	uint32_t pid, cores;
	uint64_t memory_bytes;
	double wall_s; /* the host's clock */
};

/* A benchmark to run instead of training. */
struct control_bench {
	char *collective;		  /* name, owned; "": train */
	uint64_t first_bytes, last_bytes; /* the smallest and the largest vector */
	uint64_t factor;		  /* ratio of successive sizes */
	uint64_t iterations;		  /* iterations per size; 0: the ranks choose */
};

/* Task of a worker process. Strings are owned. */
struct control_plan {
	char *recipe; /* resolved, as text */
	char *schema; /* JSON: stored schema to load the data with; "": derive it from the data */
	uint64_t job, start_step;
	uint32_t view, world, first_rank, ranks; /* `ranks`: count in this process */
	uint32_t host_first, host_ranks;	 /* ranks on this host, across all workers */
	unsigned char key[CONTROL_KEY_BYTES];
	char *network, *data_addr; /* "" if not given */
	char *ports; /* host.ports, to listen on instead of transport.port; "" if not given */
	char *dialled, *towards; /* as in struct address_hints */
	char *relayed;	 /* per rank: '1' if its host needed a relay to this host, else '0' */
	char *cache_dir; /* data files are CACHE/data/DIGEST; "" on this machine */
	char *work;  /* ID of the working directory, CACHE/work/ID; on this machine, job.snapshot */
	char *store; /* on this machine, the directory for data_format.use_store; "": none */
	char **paths, **digests; /* [files] data files, with paths as in the recipe */
	uint32_t files;
	bool loopback_allowed; /* all ranks are on one machine */
	char *owner; /* "USER@MACHINE JOB PID": queue job or "-", and the orchestrator's pid */
	double patience_s; /* longest link outage that the run tolerates; 0: a few seconds */
	struct control_bench bench;
	char *probe;	   /* JSON: probe of the links instead of training; "": none */
	char *plan;	   /* JSON: communication plan and its links; "": none */
	struct best best;  /* best evaluation in the checkpoint to resume from */
	bool elastic;	   /* another view may follow: ranks keep their state for it */
	uint64_t run;	   /* run ID, constant across views */
	double orphans_s;  /* longest wait after losing contact with the orchestrator; 0: none */
	bool outlives;	   /* workers wait even if the orchestrator has exited */
	uint32_t umask;	   /* the user's, for programs */
	uint32_t restarts; /* earlier starts of the command */
	bool restartable;  /* it starts again after a failure */
	bool restores;	   /* it was stopped at a checkpoint, which it must load */
	char *shares;	   /* "RULE MAX_SHARE [SHARE...]" for a command's batches; "": equal */
	struct view_state_source state_source;
};

struct control_address {
	char *host, *address; /* owned, like public_address */
	uint16_t port;
	char *public_address; /* as in struct net_peer; "": none */
	uint16_t public_port; /* set by the orchestrator, like `host` */
};

struct control_ready {
	uint64_t parameters, samples, test_samples, steps, steps_per_epoch;
	char *loss;	   /* name, owned */
	bool accuracy;	   /* accuracy is defined for this loss */
	bool perplexity;   /* the loss is the negative log-likelihood of tokens */
	uint64_t labels;   /* positions per sample; step counts are in positions */
	bool asynchronous; /* ranks report their own steps, not in lockstep */
	double sums_s;	   /* time per step that layers spend in cross-rank reductions */
	double mean_loss;  /* test loss of always predicting the training mean; NAN: classification
			    */
	char *notes;	   /* notes on the data, one per line; owned, NULL: none */
	char *device;	   /* name of the rank's GPU, owned; "": CPU */
	char *software;	   /* versions of a script's Python and libraries, owned; "": no script */
	/* Accuracy of always predicting the most frequent class; NAN: there are no classes. */
	double majority_accuracy;
	uint64_t majority_class;
	char *classes; /* JSON array of names, from rank 0; owned, "": classes are numbered */
	/* Variance of the test labels; NAN: classification. */
	double label_variance;
	uint32_t replica, replicas; /* of the model; replicas is 0 if each rank is one */
	/* JSON with the ranges (lib/checkpoint/selection.h) that the rank needs of a checkpoint's
	 * "model", "optimizer" and "own" file; owned, "": it needs whole files. */
	char *selection;
	uint64_t checkpoint_bytes; /* see checkpoint_least_bytes */
};

struct control_step {
	uint64_t step; /* steps completed, from 1 */
	double loss_sum, lr, gradient_norm;
	uint64_t correct, count;
	uint64_t ignored, padding; /* positions without a target; see struct score */
	double data_s, compute_s, comm_s, exposed_comm_s, step_s;
	double queued_s;      /* longest queueing delay of a message to this rank */
	uint32_t queued_from; /* sender of that message */
	struct traffic traffic;
	double level;	/* level of an adaptive compressor; 0: none */
	double epsilon; /* privacy loss of differentially private messages so far; 0: none */
	struct drift drift;
	struct sketch sketch;
	struct best best; /* best evaluation so far; the same on all ranks */
};

/* Benchmark result for one vector size. */
struct control_row {
	uint64_t bytes, count;	    /* vector size in bytes and elements */
	uint64_t iterations, wrong; /* number of wrong elements, on all ranks */
	double seconds;		    /* time of the slowest rank, median over the iterations */
};

struct control_chunk {
	uint64_t step, size, offset;
	uint64_t run, stride; /* unless `run` is 0, the bytes are runs that start `stride` apart */
	char *name;	      /* owned; a plain file name */
	const void *bytes;    /* points into the frame */
	size_t length;
	bool is_stored; /* the bytes are the digest of a whole file in the store of the rank's host
			 */
};

struct control_failure {
	bool lost_peer;	 /* a peer was lost, which is probably the cause */
	bool killed;	 /* its program was killed, and may be started again */
	bool diverged;	 /* the loss or the weights are NaN or infinite */
	bool unsendable; /* with lost_peer: the rank left because it cannot encode such values */
	bool lost_gpu;	 /* with killed: its GPU hangs, and its host has none to replace it */
	bool explains;	 /* with lost_peer: the text also explains why other ranks lost this one */
	char *text;	 /* owned */
};

struct control_beat {
	uint64_t resident_bytes, available_bytes; /* memory in use, and free on the host */
	uint64_t kills;				  /* OOM kill count, from kills_file */
	double idle_s; /* time since a rank of a script last stepped or sent data */
	uint64_t sent_bytes, written_bytes; /* to ranks and to large files, since the last one */
	bool writes;			    /* see runtime/worker/writing.h */
};

/* Appends a frame with this payload. */
void control_put(struct buf *out, enum control_type type, unsigned rank, const void *payload,
		 size_t length);

void control_put_hello(struct buf *out, const struct control_hello *hello);
/* The plan contains the run's key: mark `out`, and the receiving reader's `in`, as secret. */
void control_put_plan(struct buf *out, const struct control_plan *plan);
void control_put_address(struct buf *out, unsigned rank, const struct control_address *address);
void control_put_peers(struct buf *out, const struct control_address *peers, uint32_t count);
void control_put_ready(struct buf *out, unsigned rank, const struct control_ready *ready);
void control_put_step(struct buf *out, enum control_type type, unsigned rank,
		      const struct control_step *step);
void control_put_number(struct buf *out, enum control_type type, unsigned rank, uint64_t number);
/* A FILE frame; the name is borrowed. */
void control_put_chunk(struct buf *out, unsigned rank, const struct control_chunk *chunk);
void control_put_failure(struct buf *out, unsigned rank, const struct control_failure *failure);
void control_put_beat(struct buf *out, const struct control_beat *beat);
void control_put_row(struct buf *out, unsigned rank, const struct control_row *row);
void control_put_out(struct buf *frames, const struct view_kept *kept, uint32_t count);

/* Decode payloads. On a malformed payload, they return -1, set err and allocate nothing. */
int control_get_hello(struct control_hello *out, const struct control_frame *frame,
		      struct error *err);
int control_get_plan(struct control_plan *out, const struct control_frame *frame,
		     struct error *err);
int control_get_address(struct control_address *out, const struct control_frame *frame,
			struct error *err);
int control_get_peers(struct control_address **out, uint32_t *count,
		      const struct control_frame *frame, struct error *err);
int control_get_ready(struct control_ready *out, const struct control_frame *frame,
		      struct error *err);
int control_get_step(struct control_step *out, const struct control_frame *frame,
		     struct error *err);
int control_get_number(uint64_t *out, const struct control_frame *frame, struct error *err);
int control_get_chunk(struct control_chunk *out, const struct control_frame *frame,
		      struct error *err);
int control_get_failure(struct control_failure *out, const struct control_frame *frame,
			struct error *err);
int control_get_beat(struct control_beat *out, const struct control_frame *frame,
		     struct error *err);
int control_get_row(struct control_row *out, const struct control_frame *frame, struct error *err);
/* The caller frees *out, which is NULL after a failure. */
int control_get_out(struct view_kept **out, uint32_t *count, const struct control_frame *frame,
		    struct error *err);

void control_hello_release(struct control_hello *hello);
void control_ready_release(struct control_ready *ready);
void control_plan_release(struct control_plan *plan); /* wipes the key */
void control_address_release(struct control_address *address);

/* Splits a stream into frames. Zeroed is valid. */
struct control_reader {
	struct buf in;
	size_t from;  /* start of the next frame, excluding the frame being handled */
	size_t taken; /* bytes of the last frame returned */
	bool begun;   /* the first frame was seen */
};

/* Returns 1 with the next complete frame, 0 if it needs more bytes, -1 for an invalid stream. */
int control_next(struct control_reader *reader, struct control_frame *frame, struct error *err);
void control_reader_release(struct control_reader *reader);

#endif
