/* Remedies for failures of NVIDIA's driver. */
#include "runtime/gpu/gpu_remedy.h"

#include <stdlib.h>

#include "lib/system/file.h"
#include "runtime/gpu/foreign.h"

const char *gpu_remedy(int status)
{
	switch (status) {
	case FOREIGN_BUSY:
		return "; another process has exclusive use of the GPU, or its compute mode is "
		       "Prohibited: check nvidia-smi";
	case FOREIGN_NO_DEVICE:
		return getenv("CUDA_VISIBLE_DEVICES") ? "; check CUDA_VISIBLE_DEVICES" : "";
	case FOREIGN_NO_BINARY: return "; dstrain needs compute capability 6.0 or higher";
	case FOREIGN_NO_COMPILER:
		return "; in a container, also mount the driver's libnvidia-ptxjitcompiler.so.1";
	case FOREIGN_NO_COMPILATION: return "; unset CUDA_DISABLE_PTX_JIT";
	case FOREIGN_NOT_READY: return "; start nvidia-fabricmanager on the host";
	case FOREIGN_MISMATCH: return "; the driver was updated, so reboot the host";
	case FOREIGN_COMPAT:
		return "; use the host's libcuda.so.1, not the one from the cuda-compat package";
	case FOREIGN_SYSTEM:
	case FOREIGN_UNKNOWN:
		return file_exists("/dev/nvidia-uvm")
			       ? ""
			       : "; /dev/nvidia-uvm is missing: run `nvidia-modprobe -u` on the "
				 "host, and pass the device to any container";
	default: return "";
	}
}
