#!/usr/bin/env python3
"""Compare onnxruntime with dstrain on the directory that tests/support/onnx.h has filled."""

import pathlib
import sys

import numpy as np
import onnxruntime

options = onnxruntime.SessionOptions()
options.intra_op_num_threads = 1
options.log_severity_level = 3
failed = 0
for path in sorted(pathlib.Path(sys.argv[1]).glob("*.onnx")):
    session = onnxruntime.InferenceSession(path, options, providers=["CPUExecutionProvider"])
    (about,) = session.get_inputs()
    x = np.fromfile(path.with_suffix(".x"), np.float32).reshape(-1, *about.shape[1:])
    (found,) = session.run(None, {"input": x.astype(np.int64) if "int64" in about.type else x})
    shape = session.get_outputs()[0].shape[1:]
    wanted = np.fromfile(path.with_suffix(".y"), np.float32).reshape(-1, *shape)
    if found.shape != wanted.shape:
        failed += 1
        print(f"{path.stem}: {found.shape} instead of {wanted.shape}")
    elif not np.allclose(found, wanted, rtol=1e-5, atol=1e-5):
        failed += 1
        print(f"{path.stem}: off by {np.abs(found - wanted).max()}")
sys.exit(failed > 0)
