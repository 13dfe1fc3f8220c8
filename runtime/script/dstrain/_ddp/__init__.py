"""Unchanged scripts that train with DistributedDataParallel or FSDP2. See dstrain-pytorch(7)."""
