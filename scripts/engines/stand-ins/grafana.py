"""Stands in for Grafana, which no package has: reads what is provisioned, draws nothing.

GET /api/health; GET /api/datasources and /api/search list what was found below /etc/grafana/provisioning. It ends with
an error at a file that is no YAML or JSON, or a dashboard that names an unknown data source.
"""
import http.server
import json
import os
import pathlib
import ssl
import sys

import yaml

ROOT = pathlib.Path("/etc/grafana/provisioning")


def sources():
    files = sorted(ROOT.glob("datasources/*.y*ml"))
    return [source for file in files for source in yaml.safe_load(file.read_text())["datasources"]]


def dashboards(known):
    found = []
    for file in sorted(ROOT.glob("dashboards/*.y*ml")):
        for provider in yaml.safe_load(file.read_text())["providers"]:
            for path in sorted(pathlib.Path(provider["options"]["path"]).rglob("*.json")):
                board = json.loads(path.read_text())
                for panel in board["panels"]:
                    uid = (panel.get("datasource") or {}).get("uid")
                    if uid and uid not in known:
                        sys.exit(f"{path}: panel {panel['title']!r} has the unknown data source {uid!r}")
                found.append({"uid": board["uid"], "title": board["title"], "panels": len(board["panels"])})
    return found


DATA = sources()
ANSWERS = {
    "/api/health": {"database": "ok", "version": "stand-in: draws nothing"},
    "/api/datasources": DATA,
    "/api/search": dashboards({source["uid"] for source in DATA}),
}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        answer = ANSWERS.get(self.path.split("?")[0])
        body = json.dumps(answer if answer is not None else {"message": "not served by the stand-in"}).encode()
        self.send_response(200 if answer is not None else 404)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


server = http.server.ThreadingHTTPServer(("", 3000), Handler)
if os.environ.get("GF_SERVER_PROTOCOL") == "https":
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(os.environ["GF_SERVER_CERT_FILE"], os.environ["GF_SERVER_CERT_KEY"])
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
