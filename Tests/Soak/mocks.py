"""A model server and a vector store that answer as Ollama and Chroma do, and can be slow, busy or absent.

Each is a process of its own, which reads one mode from each line of its input and ends with that input.
"""

import contextlib
import json
import select
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

MODEL = "soak-model"
VECTOR = [1.0, 0.0]
#: A slow server handles one call at a time, in this many seconds.
SLOW = 2


class Mock:
    def __init__(self, port: int, busy_status: int) -> None:
        self.address = f"127.0.0.1:{port}"
        command = [sys.executable, __file__, str(port), str(busy_status)]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.change("up")

    def change(self, mode: str) -> None:
        print(mode, file=self.process.stdin, flush=True)
        assert self.process.stdout.readline(), f"the mock at {self.address} has ended"

    @contextlib.contextmanager
    def being(self, mode: str) -> Iterator[None]:
        self.change(mode)
        try:
            yield
        finally:
            self.change("up")


def answer(path: str, request: dict) -> dict:
    action = path.rpartition("/")[2]
    if action == "embed":
        return {"embeddings": [VECTOR for _ in request["input"]]}
    if action == "generate":
        return {"model": MODEL, "response": "an answer", "done": True, "done_reason": "stop"}
    if action == "get":
        ids = request.get("ids", [])
        return {"ids": ids, "documents": ["text"] * len(ids), "metadatas": [None] * len(ids)}
    if action == "query":
        return {"ids": [[]], "distances": [[]], "documents": [[]], "metadatas": [[]]}
    if "/collections" in path:
        name = request.get("name", action)
        return {"id": name, "name": name, "dimension": len(VECTOR), "configuration_json": {"hnsw": {"space": "cosine"}}}
    return {"models": [{"name": f"{MODEL}:latest"}], "version": "0.24.0"}


class Handler(BaseHTTPRequestHandler):
    """It keeps no connection open, so a server that goes absent breaks none. That would rightly cost a retry."""

    mode = "up"
    busy_status = 503
    one_at_a_time = threading.Lock()

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.endswith(("/embed", "/generate", "/upsert", "/query")):
            if self.mode == "busy":
                return self.respond(self.busy_status, {"error": "the server is busy"})
            with self.one_at_a_time:
                time.sleep(SLOW if self.mode == "slow" else 0)
        self.respond(200, answer(self.path, json.loads(body or "{}")))

    do_POST = do_PUT = do_GET

    def respond(self, status: int, value: dict) -> None:
        body = json.dumps(value).encode() + b"\n"
        # The worker may have been killed.
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128
    block_on_close = False


def serve(port: int) -> None:
    server = None
    while True:
        # Waiting connections come first, because closing the listener would reset them.
        if server in select.select([sys.stdin, *filter(None, [server])], [], [])[0]:
            server.handle_request()
            continue
        if not (mode := sys.stdin.readline().strip()):
            return
        Handler.mode = mode
        if mode == "absent":
            server.server_close()
            server = None
        elif server is None:
            server = Server(("127.0.0.1", port), Handler)
        print(mode, flush=True)


if __name__ == "__main__":
    Handler.busy_status = int(sys.argv[2])
    serve(int(sys.argv[1]))
