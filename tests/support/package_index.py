"""A package index with tiny wheels: package_index.py ADDRESS PORT_FILE

/open/ needs no password, /private/ needs user:s3cret, and /cpu/ and /auto/ stand in for PyTorch's
indexes. Each wheel has a module with VERSION, a console script and a data file. Requests are logged
to stderr. /stale/ has only an old `alpha`, and /newer/ adds versions of `torch` with fewer builds.

The download of `slow` waits while PORT_FILE.hold exists. `kernels` has only a source distribution,
whose build imports `alpha` without declaring it. Its script prints what the build saw.
"""

import base64
import gzip
import hashlib
import http.server
import io
import json
import os
import sys
import tarfile
import time
import zipfile

OPEN = [
    ("alpha", "1.0"),
    ("alpha", "2.0", "beta"),
    ("beta", "1.0"),
    ("huge", "1.0"),
    ("broken", "1.0"),
    ("slow", "1.0"),
    ("kernels", "1.0"),
    ("torch", "2.0", "nvidia-cuda-runtime", "beta"),
    ("nvidia-cuda-runtime", "13.0"),
    ("nvidia-cuda-runtime-cu12", "12.8"),
]
NEWER = [
    ("torch", "2.1", "nvidia-cuda-runtime", "beta"),
    ("torch", "2.2", "nvidia-cuda-runtime", "beta"),
    ("addon", "1.0", "torch"),
    ("addon", "2.0", "torch>=2.2"),
]
INDEXES = {
    "open": OPEN,
    "private": [*OPEN, ("inhouse", "1.0")],
    "stale": [("alpha", "1.0")],
    "newer": [*OPEN, *NEWER],
    "cpu": [("torch", f"{version}+cpu", "beta") for version in ("2.0", "2.1", "2.2")],
    "cu126": [("torch", "2.0+cu126", "nvidia-cuda-runtime-cu12", "beta")],
    "auto": [
        ("torch", "2.0+cu128", "nvidia-cuda-runtime-cu12", "beta"),
        ("torch", "2.1+cu128", "nvidia-cuda-runtime-cu12", "beta"),
        ("torch", "2.2+cpu", "beta"),  # uv's last resort
    ],
}
BACKEND = """
import os, zipfile, alpha
def build_wheel(to, config_settings=None, metadata_directory=None):
    name = "kernels-1.0-py3-none-any.whl"
    words = [alpha.VERSION, os.environ.get("ARCH", "-"), (config_settings or {}).get("mode", "-")]
    with zipfile.ZipFile(name) as old, zipfile.ZipFile(os.path.join(to, name), "w") as new:
        for entry in old.infolist():
            is_module = entry.filename == "kernels.py"
            new.writestr(entry, f"def main(): print(*{words})" if is_module else old.read(entry))
    return name
"""


def wheel(name, version, *requires):
    module = name.replace("-", "_")
    stem = f"{module}-{version}"
    files = {
        f"{module}.py": f"VERSION = '{version}'\ndef main(): print('{name}', VERSION)\n",
        f"{stem}.data/data/share/{module}.txt": "data\n",
        f"{stem}.data/scripts/{module}-script": f"#!python\nimport {module}\n{module}.main()\n",
        f"{stem}.dist-info/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
        + "".join(f"Requires-Dist: {other}\n" for other in requires),
        f"{stem}.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{stem}.dist-info/entry_points.txt": f"[console_scripts]\n{module} = {module}:main\n",
    }
    record = f"{stem}.dist-info/RECORD"
    files[record] = "".join(f"{file},,\n" for file in [*files, record])
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for file, text in files.items():
            entry = zipfile.ZipInfo(file)
            entry.external_attr = 0o100755 << 16
            archive.writestr(entry, text)
    return f"{stem}-py3-none-any.whl", content.getvalue(), files[f"{stem}.dist-info/METADATA"]


def source(file, content, metadata):
    project = "[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n"
    metadata = metadata.replace("2.1", "2.2")  # from this version, it is valid without a build
    texts = {"backend.py": BACKEND, "pyproject.toml": project, "PKG-INFO": metadata}
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, body in [(file, content), *((k, v.encode()) for k, v in texts.items())]:
            entry = tarfile.TarInfo(f"kernels-1.0/{name}")
            entry.size = len(body)
            archive.addfile(entry, io.BytesIO(body))
    return "kernels-1.0.tar.gz", gzip.compress(packed.getvalue(), mtime=0), metadata


def listing(name, wheels):
    files = [
        {
            "filename": file,
            "url": file,
            "size": 10**15 if name == "huge" else len(content),
            "core-metadata": True,
            "hashes": {"sha256": hashlib.sha256(b"" if name == "broken" else content).hexdigest()},
        }
        for file, content, _ in wheels
    ]
    return json.dumps({"meta": {"api-version": "1.1"}, "name": name, "files": files}).encode()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        index, name, file = [*self.path.replace("%2B", "+").split("/")[1:], "", ""][:3]
        wheels = [wheel(*entry) for entry in INDEXES.get(index, []) if entry[0] == name]
        wheels = [source(*each) for each in wheels] if name == "kernels" else wheels
        password = "Basic " + base64.b64encode(b"user:s3cret").decode()
        bodies = {"": listing(name, wheels)} if wheels else {}
        for filename, content, metadata in wheels:
            bodies.update({filename: content, f"{filename}.metadata": metadata.encode()})
        if index == "private" and self.headers["Authorization"] != password:
            return self.send_error(401)
        if file not in bodies:
            return self.send_error(404)
        while name == "slow" and file.endswith(".whl") and os.path.exists(f"{sys.argv[2]}.hold"):
            time.sleep(0.05)
        self.send_response(200)
        self.send_header("Content-Type", "application/vnd.pypi.simple.v1+json")
        self.send_header("Content-Length", str(len(bodies[file])))
        self.end_headers()
        return self.wfile.write(bodies[file])


server = http.server.ThreadingHTTPServer((sys.argv[1], 0), Handler)
with open(f"{sys.argv[2]}.new", "w") as port:
    port.write(str(server.server_port))
os.rename(port.name, sys.argv[2])
server.serve_forever()
