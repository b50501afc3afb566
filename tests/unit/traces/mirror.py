"""A mirror of public traces on loopback, and an invented data set in the layout of Philly's."""

import hashlib
import threading
import time
from contextlib import contextmanager, suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

from ksched.traces.download.data_sets import DATA_SETS

PHILLY_JOBS = b"""timestamp,duration,num_gpus,gpu_time,cluster
2017-01-01 00:00:00,60,1,60,vc
2017-03-13 23:00:00,36000,1,36000,vc
2017-03-14 02:00:00,600,8,4800,vc
2017-03-15 02:00:00,3600,2,7200,vc
2017-03-16 02:00:00,50000,1,50000,vc
2017-03-17 02:00:00,60,16,960,vc
2017-03-29 02:00:00,60,1,60,vc
"""
"""Only the third and fourth belong to philly-busy. The others are too early, too long, too large or too late."""
PHILLY_MACHINES = b"machineId,number of GPUs,single GPU mem\nm1,2,12GB\nm2,8,24GB\n"


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        location = self.path.removeprefix("/")
        self.server.requests.append(location)
        content = self.server.files.get(location)
        if content is None:
            self.send_error(404)
            return
        fault = self.server.faults.pop(0) if self.server.faults else None
        if fault == "hang up":
            return
        if isinstance(fault, tuple):
            status, retry_after = fault
            self.send_response(status)
            if retry_after:
                self.send_header("Retry-After", retry_after)
            self.end_headers()
            return
        self.send_response(200)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if location in self.server.cut_off or fault == "cut off":
            content = content[: len(content) // 2]
        with suppress(ConnectionError):
            self.wfile.write(content)

    def log_message(self, *arguments):
        pass


@contextmanager
def serving(files, monkeypatch, cache):
    """Serve ``files`` (location -> bytes) to a user with an empty cache and no data folder."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.files = files
        server.requests = []
        server.cut_off = set()
        server.faults = []  # of the next requests
        server.pauses = []
        monkeypatch.setattr("urllib3.util.retry.time", SimpleNamespace(time=time.time, sleep=server.pauses.append))
        server.address = f"http://127.0.0.1:{server.server_port}"
        monkeypatch.setenv("KSCHED_TRACE_MIRROR", server.address)
        monkeypatch.setenv("KSCHED_CACHE", str(cache))
        monkeypatch.delenv("KSCHED_DATA", raising=False)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()


def pin_invented_philly(monkeypatch):
    """Replace the checksums of Philly's files by those of the invented ones, and return these by location."""
    philly = DATA_SETS["philly"]
    contents = dict(zip(philly.files, [PHILLY_JOBS, PHILLY_MACHINES, PHILLY_MACHINES], strict=True))
    pins = [replace(file, size=len(text), sha256=hashlib.sha256(text).hexdigest()) for file, text in contents.items()]
    monkeypatch.setitem(DATA_SETS, "philly", replace(philly, files=tuple(pins)))
    return {file.location: text for file, text in contents.items()}
