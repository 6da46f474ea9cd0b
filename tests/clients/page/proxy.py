"""A reverse proxy on loopback that serves one server under a path prefix, and nothing outside that prefix."""

import http.client
import http.server
import threading
import urllib.parse


def start_proxy(url, prefix):
    """Starts the proxy in the background, and returns its origin."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            if self.path != prefix and not self.path.startswith(prefix + "/"):
                self.send_error(404)
                return
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            upstream = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc)
            upstream.request(self.command, self.path.removeprefix(prefix) or "/", body, dict(self.headers))
            response = upstream.getresponse()
            self.send_response(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("connection", "transfer-encoding"):
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(response.read())
            upstream.close()

        do_GET = do_POST = forward

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"
