"""An S3 service on loopback with the quirks of real ones. It runs until its input ends.

    python3 service.py DIRECTORY

It writes DIRECTORY/port, and one line for each request to DIRECTORY/requests. Before each request
it reads DIRECTORY/quirks.json; service.lua describes the fields.
"""
import base64
import hashlib
import hmac
import json
import os
import re
import sys
import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape

DIRECTORY = Path(sys.argv[1])
OBJECTS, LAST_WRITE, FAULTS_USED = {}, {}, {}
LOCK = threading.Lock()
AUTHORIZATION = re.compile(
    r"AWS4-HMAC-SHA256 Credential=(.+)/(\d{8}/[^/]+/s3/aws4_request), "
    r"SignedHeaders=(\S+), Signature=(\w+)")


class Rejection(Exception):
    def __init__(self, status, code, message="", headers=None):
        self.status, self.headers = status, headers or {}
        self.body = f"<Error><Code>{code}</Code><Message>{escape(message)}</Message></Error>"


class Request(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def date_time_string(self, timestamp=None):
        return formatdate(time.time() + self.quirks.get("clock_offset", 0), usegmt=True)

    def authenticate(self):
        key_id, scope, names, signature = AUTHORIZATION.fullmatch(
            self.headers["Authorization"]).groups()
        user = self.quirks["users"].get(key_id)
        if not user:
            raise Rejection(403, "InvalidAccessKeyId", f"The key {key_id} does not exist.")
        token = self.headers.get("x-amz-security-token")
        if token != user.get("token"):
            raise Rejection(400, "InvalidToken", f"The token {token and token[:12]}... is invalid.")
        names = names.split(";")
        required = {h.lower() for h in self.headers if h.lower().startswith("x-amz-")} | {"host"}
        query = sorted((quote(k, safe=""), quote(v, safe="")) for k, v in self.query.items())
        lines = [self.command, quote(self.resource), "&".join(map("=".join, query))]
        lines += [f"{name}:{' '.join(self.headers[name].split())}" for name in sorted(names)]
        lines += ["", ";".join(names), self.headers["x-amz-content-sha256"]]
        digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()
        text = f"AWS4-HMAC-SHA256\n{self.headers['x-amz-date']}\n{scope}\n{digest}"
        mac = b"AWS4" + user["secret"].encode()
        for step in *scope.split("/"), text:
            mac = hmac.new(mac, step.encode(), hashlib.sha256).digest()
        if mac.hex() != signature or not required <= set(names):
            raise Rejection(403, "SignatureDoesNotMatch", "Check your key and signing method.")
        if scope.split("/")[1] != self.quirks.get("region", "us-east-1"):
            raise Rejection(400, "AuthorizationHeaderMalformed", "The region is wrong.",
                            {"x-amz-bucket-region": self.quirks.get("region", "us-east-1")})
        if abs(self.quirks.get("clock_offset", 0)) > 900:
            raise Rejection(403, "RequestTimeTooSkewed", "The difference is too large.")

    def find_key(self):
        if self.headers["Host"].startswith("bucket."):
            return self.resource[1:]
        if self.quirks.get("virtual_hosts_only"):
            raise Rejection(403, "SecondLevelDomainForbidden", "Use the third level domain.")
        return self.resource[len("/bucket/"):]

    def take_fault(self):
        fault = self.quirks.get("fault")
        if not fault or not re.search(fault["on"], f"{self.command} {self.path}"):
            return {}
        name = json.dumps(fault, sort_keys=True)
        FAULTS_USED[name] = FAULTS_USED.get(name, 0) + 1
        return fault if FAULTS_USED[name] <= fault.get("times", 1e9) else {}

    def list_keys(self):
        token = self.query.get("continuation-token", "+/ =")
        after = base64.b64decode(token[len("+/ ="):]).decode()
        keys = sorted(k for k in OBJECTS if k.startswith(self.query["prefix"]) and k > after)
        page = keys[:4]
        text = "".join(f"<Contents><Key>{escape(key)}</Key></Contents>" for key in page)
        text += f"<IsTruncated>{json.dumps(page != keys)}</IsTruncated>"
        if page != keys:
            token = "+/ =" + base64.b64encode(page[-1].encode()).decode()
            text += f"<NextContinuationToken>{token}</NextContinuationToken>"
        return 200, {}, f"<ListBucketResult>{text}</ListBucketResult>".encode()

    def put(self, key, body):
        if self.fault.get("corrupt"):
            body = body[:-1] + bytes([body[-1] ^ 1])
        md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
        if not self.quirks.get("ignores_md5") and self.headers.get("Content-MD5", md5) != md5:
            raise Rejection(400, "BadDigest", "The Content-MD5 did not match.")
        if self.quirks.get("limits_writes") and time.monotonic() < LAST_WRITE.get(key, -1) + 1:
            raise Rejection(429, "TooManyRequests", "Reduce your request rate for this object.")
        LAST_WRITE[key] = time.monotonic()
        kept = "x-amz-meta-", *([] if "checksums" in self.quirks else ["x-amz-checksum-crc32c"])
        OBJECTS[key] = body, {k: v for k, v in self.headers.items() if k.startswith(kept)}
        return 200, {}, b""

    def get(self, key):
        if key not in OBJECTS:
            raise Rejection(404, "NoSuchKey")
        body, headers = OBJECTS[key]
        if self.fault.get("corrupt"):
            body = body[:-1] + bytes([body[-1] ^ 1])
            OBJECTS[key] = body, {}
        headers = dict(OBJECTS[key][1])
        algorithm = hashlib.sha1 if self.quirks.get("opaque_etags") else hashlib.md5
        headers["ETag"] = f'"{algorithm(body).hexdigest()}"'
        if "Range" not in self.headers:
            return 200, headers, body
        first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
        part = body[first:last + 1]
        headers["Content-Range"] = f"bytes {first}-{first + len(part) - 1}/{len(body)}"
        return 206, headers, part

    def dispatch(self, body):
        self.authenticate()
        key = self.find_key()
        if "status" in self.fault:
            raise Rejection(self.fault["status"], self.fault.get("code", ""),
                            self.fault.get("message", ""), self.fault.get("headers"))
        if self.quirks.get("checksums") == "rejected" and "x-amz-checksum-" in str(self.headers):
            raise Rejection(400, "InvalidArgument", "Unsupported header.")
        if "versioning" in self.query:
            status = f"<Status>{self.quirks['versioning']}</Status>"
            return 200, {}, f"<VersioningConfiguration>{status}</VersioningConfiguration>".encode()
        if not key:
            return self.list_keys()
        if self.command == "DELETE":
            OBJECTS.pop(key, None)
            return 204, {}, b""
        return self.put(key, body) if self.command == "PUT" else self.get(key)

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urlsplit(self.path)
        self.resource, self.query = unquote(url.path), dict(parse_qsl(url.query, True))
        with LOCK:
            self.quirks = json.loads((DIRECTORY / "quirks.json").read_text())
            self.fault = self.take_fault()
            try:
                status, headers, body = self.dispatch(body)
            except Rejection as rejection:
                status, headers, body = rejection.status, rejection.headers, rejection.body.encode()
            with open(DIRECTORY / "requests", "a") as log:
                print(time.monotonic(), self.command, self.headers["Host"] + self.path, status,
                      file=log)
        if self.fault.get("stall") != "before":
            self.respond(status, headers, body)
        if "stall" in self.fault:
            self.rfile.read()
            self.close_connection = True

    def respond(self, status, headers, body):
        self.send_response(status)
        if "versioning" in self.quirks:
            self.send_header("x-amz-version-id", "3HL4kqtJ")
        for name, value in {**headers, "Content-Length": len(body)}.items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body[:len(body) // 2] if "stall" in self.fault else body)

    do_GET = do_HEAD = do_PUT = do_DELETE = serve


class Server(ThreadingHTTPServer):
    def handle_error(self, request, client_address):
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


server = Server(("127.0.0.1", 0), Request)
threading.Thread(target=server.serve_forever, daemon=True).start()
(DIRECTORY / "port.new").write_text(str(server.server_port))
(DIRECTORY / "port.new").rename(DIRECTORY / "port")
sys.stdin.read()
os._exit(0)
