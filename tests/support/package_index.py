"""A package index with tiny wheels: package_index.py ADDRESS PORT_FILE

/open/ needs no password, /private/ needs user:s3cret, and /cpu/ and /auto/ stand in for PyTorch's
indexes. Each wheel has a module with VERSION, a console script and a data file. Requests are logged
to stderr. The download of `slow` waits while PORT_FILE.hold exists.
"""

import base64
import hashlib
import http.server
import io
import json
import os
import sys
import time
import zipfile

OPEN = [
    ("alpha", "1.0"),
    ("alpha", "2.0", "beta"),
    ("beta", "1.0"),
    ("huge", "1.0"),
    ("broken", "1.0"),
    ("slow", "1.0"),
    ("torch", "2.0", "nvidia-cuda-runtime", "beta"),
    ("nvidia-cuda-runtime", "13.0"),
    ("nvidia-cuda-runtime-cu12", "12.8"),
]
INDEXES = {
    "open": OPEN,
    "private": [*OPEN, ("inhouse", "1.0")],
    "cpu": [("torch", "2.0+cpu", "beta")],
    "auto": [("torch", "2.0+cu128", "nvidia-cuda-runtime-cu12", "beta")],
}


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
