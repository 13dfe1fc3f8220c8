"""Fails unless two checkpoints have the same headers and close values: same_files.py DIR DIR"""

import array
import json
import sys
from pathlib import Path


def read(path):
    data = path.read_bytes()
    end = 8 + int.from_bytes(data[:8], "little")
    return data[:end], array.array("f", data[end:])


one, other = map(Path, sys.argv[1:])
manifests = [json.loads((folder / "manifest.json").read_text()) for folder in (one, other)]
assert manifests[0]["world"] == manifests[1]["world"], manifests
names = [[file["name"] for file in manifest["files"]] for manifest in manifests]
assert names[0] == names[1], names
for name in names[0]:
    (header, wanted), (other_header, got) = read(one / name), read(other / name)
    assert header == other_header, (name, header, other_header)
    for key, entry in json.loads(header[8:]).items():
        if key != "__metadata__":
            part = slice(*(offset // 4 for offset in entry["data_offsets"]))
            error = max(abs(a - b) for a, b in zip(wanted[part], got[part]))
            assert error <= 1e-3 * max(map(abs, wanted[part])) + 1e-7, (name, key, error)
