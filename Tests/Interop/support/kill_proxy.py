"""HTTP proxies that kill their client at a chosen request."""
import http.client
import http.server
import threading
import urllib.parse

READS = ("/get", "/count", "/scroll")


class KillProxies:
    """Counts the requests that change something, over all its proxies."""

    def __init__(self):
        self.servers = []
        self._kill = None
        self._left = 0
        self._after_effect = False

    def arm(self, kill, change, after_effect):
        """Calls `kill` at the change with this number, before or after the server gets it."""
        self._kill = kill
        self._left = change
        self._after_effect = after_effect

    def disarm(self):
        self._left = 0

    def before(self, url):
        """Returns the URL of a new proxy for this one."""
        parts = urllib.parse.urlsplit(url)
        owner = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def relay(self):
                body = self.rfile.read(int(self.headers.get("content-length") or 0))
                is_read = self.command == "GET" or self.path.endswith((*READS, "/points"))
                owner._left -= not is_read
                is_last = not is_read and owner._left == 0
                if not is_last or owner._after_effect:
                    server = http.client.HTTPConnection(parts.netloc)
                    server.request(self.command, self.path, body, {"content-type": "application/json"})
                    reply = server.getresponse()
                    data = reply.read()
                    server.close()
                if is_last:
                    self.close_connection = True
                    return owner._kill()
                self.send_response_only(reply.status)
                self.send_header("content-length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            do_GET = do_PUT = do_POST = do_DELETE = relay

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.servers.append(server)
        return parts._replace(netloc=f"127.0.0.1:{server.server_port}").geturl()

    def close(self):
        for server in self.servers:
            server.shutdown()
            server.server_close()
