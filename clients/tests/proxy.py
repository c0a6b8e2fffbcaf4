"""A proxy in front of the server that counts the bytes of bodies and heads, and causes faults."""

import http.client
import json
import threading
import time
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from programs import SLOW_DOWN_ATTEMPTS


class Exchange(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def forward(self):
        length = int(self.headers.get("content-length", 0))
        self.body = self.rfile.read(length)
        if len(self.body) < length:
            self.close_connection = True
            return
        self.status = None
        self.server.before(self)
        if self.status is None:
            self.ask_server()
        with self.server.lock:
            self.server.requests.append(f"{self.command} {self.path}")
            self.server.bytes += len(self.body) + len(self.answer) + len(f"{self.path}{self.headers}{self.fields}")
        self.server.after(self)
        self.begin()
        if self.command != "HEAD":
            self.wfile.write(self.answer)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward

    def ask_server(self):
        """Repeat what the server refuses on a busy machine, because the tests count the requests of the client."""
        for _ in range(SLOW_DOWN_ATTEMPTS):
            with closing(http.client.HTTPConnection(self.server.upstream)) as upstream:
                upstream.request(self.command, self.path, self.body, dict(self.headers))
                response = upstream.getresponse()
                self.reply(response.status, response.read(), response.getheaders())
            if self.status != 503 or b"SlowDown" not in self.answer:
                return
            time.sleep(1)

    def reply(self, status, answer, fields=()):
        self.status, self.answer = status, answer
        self.fields = {name.lower(): value for name, value in fields if name.lower() != "transfer-encoding"}
        self.fields.setdefault("content-length", len(answer))

    def refuse(self, status, code):
        self.reply(status, json.dumps({"error": {"code": code, "message": "the proxy refuses"}}).encode())

    def begin(self):
        self.send_response_only(self.status)
        for name, value in self.fields.items():
            self.send_header(name, value)
        self.end_headers()

    def stall(self):
        """Send half of the answer, and wait until the client gives up."""
        if self.command == "GET":
            self.begin()
            self.wfile.write(self.answer[: len(self.answer) // 2])
        self.rfile.read()
        raise ConnectionError

    def log_message(self, *_):
        pass


class Proxy(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, endpoint):
        super().__init__(("127.0.0.1", 0), Exchange)
        self.upstream, self.endpoint = endpoint.removeprefix("http://"), f"http://127.0.0.1:{self.server_port}"
        self.lock, self.bytes, self.requests = threading.Lock(), 0, []
        self.before = self.after = lambda _: None

    def take_bytes(self):
        taken, self.bytes = self.bytes, 0
        return taken

    def lose_first_answer(self, text):
        """Break the connection after the first request with this text. Return a list for the statuses of all such."""
        statuses = []

        def lose(exchange):
            if text in f"{exchange.command} {exchange.path}":
                statuses.append(exchange.status)
                if len(statuses) == 1:
                    raise ConnectionError

        self.after = lose
        return statuses

    def handle_error(self, *_):
        """Clients that are killed leave broken connections behind."""


@contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
