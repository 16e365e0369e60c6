"""mock.py DIR [CERTIFICATE KEY]: an HTTP server on loopback that prints its port and pid.

DIR/routes.json maps a request target to {status, body, delay, repeat, login, errors}. It is read
for each request, and DIR/requests lists the targets. The first requests for a target get the
statuses in `errors`. A subject that has no route is ignored, as in Karapace."""
import base64, json, os, re, ssl, sys, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

folder = sys.argv[1]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with open(folder + "/requests", "a") as log:
            print(self.path, file=log)
        with open(folder + "/routes.json") as routes:
            known = json.load(routes)
        target = self.path if self.path in known else re.sub(r"[?&]subject=[^&]*$", "", self.path)
        route = known.get(target, {"status": 404, "body": "no such page"})
        with open(folder + "/requests") as log:
            errors = route.get("errors", [])[log.read().split().count(self.path) - 1:]
        if errors:
            route = {"status": errors[0], "body": ""}
        login = base64.b64decode(self.headers.get("Authorization", "")[6:]).decode()
        if route.get("login", "") != login:
            route = {"status": 401, "body": json.dumps({"message": "rejected " + login})}
        time.sleep(route.get("delay", 0))
        self.send_response(route.get("status", 200))
        self.end_headers()
        self.wfile.write(route["body"].encode() * route.get("repeat", 1))

    def log_message(self, *_):
        pass


def listen():
    for port in range(21500, 21590):
        try:
            return ThreadingHTTPServer(("127.0.0.1", port), Handler)
        except OSError:
            pass
    sys.exit("mock.py: no free port")


server = listen()
server.handle_error = lambda *_: None  # Clients hang up on slow and oversize responses.
if sys.argv[2:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*sys.argv[2:])
    server.socket = context.wrap_socket(server.socket, server_side=True)
print(server.server_port, os.getpid(), flush=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
time.sleep(120)  # A spec that is killed leaves no server behind.
