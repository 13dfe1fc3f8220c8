"""dstrain's backend for torch.distributed. See dstrain-group(7)."""
