"""Scripts that call dstrain.attach or dstrain.attach_arrays. See dstrain-script(7)."""
