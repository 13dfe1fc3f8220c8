/* Compute devices: the CPU, or one GPU for each rank. */
#include "runtime/gpu/device.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/protocol/slot_lock.h"
#include "lib/system/file.h"
#include "runtime/gpu/gpu_probe.h"

int device_require(size_t ranks_here, struct error *err)
{
	struct error reason;
	size_t count = gpu_probe_list(&reason)->count;

	if (count == 0)
		return error_set(err,
				 "cannot train with CUDA: %s; to train without a GPU, set "
				 "train.device to cpu or auto",
				 reason.text);
	if (count >= ranks_here)
		return 0;
	return error_set(err,
			 "training with CUDA needs one GPU per rank, but this host has %zu ranks "
			 "and %zu GPU%s; set the host's slots to %zu, or set train.device to cpu",
			 ranks_here, count, count == 1 ? "" : "s", count);
}

bool device_fails(struct error *why)
{
	const char *visible = getenv("CUDA_VISIBLE_DEVICES");

	return !(visible && !*visible) && gpu_probe_list(why)->count == 0 &&
	       (why->kind == ERROR_KILLED || file_exists("/dev/nvidiactl"));
}

bool device_explain_cpu(size_t ranks_here, struct error *why)
{
	const struct gpu_list *list = gpu_probe_list(why);
	size_t count = list->count;

	if (device_fails(why))
		error_prefix(why, "using the CPU");
	else if (count > 0)
		error_set(why,
			  "training on the CPU because this host has %zu ranks but only %zu GPU%s "
			  "(%s); set slots: %zu to train on %s",
			  ranks_here, count, count == 1 ? "" : "s", list->name, count,
			  count == 1 ? "it" : "them");
	else
		return false;
	return true;
}

static atomic_bool rejected[GPU_MOST]; /* by this process, which may lack a lock directory */

/* The GPU of this thread's rank, which may open it again. */
static _Thread_local struct {
	bool made, shared;
	size_t index, number;
} reservation;

void device_reject(size_t number)
{
	struct error none;

	rejected[number] = true;
	slot_lock_reject_gpu(gpu_probe_list(&none)->ids[number]);
}

static bool is_rejected(const struct gpu_list *list, size_t number)
{
	return rejected[number] || slot_lock_gpu_is_rejected(list->ids[number]);
}

size_t device_count_usable(void)
{
	struct error none;
	const struct gpu_list *list = gpu_probe_list(&none);
	size_t count = 0;

	for (size_t i = 0; i < list->count; i++)
		count += !is_rejected(list, i);
	return count;
}

bool device_choose_free(size_t *out, size_t index, size_t ranks_here, bool reserves)
{
	struct error none;
	const struct gpu_list *list = gpu_probe_list(&none);
	size_t number = index;

	while (number < list->count &&
	       (is_rejected(list, number) ||
		!slot_lock_gpu(list->ids[number], (unsigned)number, (unsigned)index, reserves)))
		number = number == index ? ranks_here : number + 1;
	if (number >= list->count)
		return false;
	reservation.made = reserves;
	reservation.shared = false;
	reservation.index = index;
	*out = reservation.number = number;
	return true;
}

size_t device_choose(size_t index, size_t ranks_here, bool reserves, bool *shared)
{
	struct error none;
	const char *own = gpu_probe_list(&none)->ids[index];

	if (!(reservation.made && reservation.index == index) &&
	    !device_choose_free(&reservation.number, index, ranks_here, reserves)) {
		reservation.made = reserves;
		reservation.shared =
			!slot_lock_gpu(own, (unsigned)index, (unsigned)index, reserves);
		reservation.index = reservation.number = index;
	}
	*shared = reservation.shared;
	return reservation.number;
}

char *device_describe(const struct gpu *gpu, const char *precision, size_t ranks_here)
{
	struct buf text = { 0 };
	size_t count, idle;

	count = device_count_usable();
	idle = count > ranks_here ? count - ranks_here : 0;
	buf_addf(&text, "%s, ", gpu_name(gpu));
	if (!gpu_has_blas(gpu))
		buf_addf(&text, "slow float32 matmul because cuBLAS is not available (see "
				"train.libraries)");
	else if (gpu_precision(gpu) == GPU_FLOAT32 && strcmp(precision, "float32") != 0)
		buf_addf(&text, "float32 matmul because this GPU does not support %s", precision);
	else
		buf_addf(&text, "%s matmul", precision);
	if (idle > 0)
		buf_addf(&text,
			 "; %zu GPU%s on this host stay%s idle, so consider increasing the host's "
			 "slots",
			 idle, idle == 1 ? "" : "s", idle == 1 ? "s" : "");
	return buf_take(&text);
}

static const struct device cpu = {
	.entry = { .name = "cpu", .summary = "train on the CPU" },
}, cuda = {
	.entry = { .name = "cuda", .summary = "one NVIDIA GPU per rank" },
	.has_gpus = true,
	.needs_gpus = true,
}, any = {
	.entry = { .name = "auto", .summary = "GPUs if the host has one per rank, otherwise the CPU" },
	.has_gpus = true,
};

const struct registry devices = {
	.category = "device",
	.noun = "device",
	.entries = (const struct entry *const[]){ &cpu.entry, &cuda.entry, &any.entry, NULL },
};
