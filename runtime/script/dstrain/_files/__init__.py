"""The files that a script shares between hosts. See dstrain-group(7)."""
