"""Access to PyTorch that the other subpackages share."""
