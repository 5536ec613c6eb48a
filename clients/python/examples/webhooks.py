import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from shanraq import InvalidWebhook, verify_webhook

secret = Path(os.environ["WEBHOOK_SECRET_FILE"]).read_text()


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            for event in verify_webhook(secret, self.headers, body):
                print(event.id, event.type)
            self.send_response(204)
        except InvalidWebhook:
            self.send_response(400)
        self.end_headers()


HTTPServer(("127.0.0.1", 8080), Receiver).serve_forever()
