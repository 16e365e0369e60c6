"""Random Avro schemas and values. What fastavro reads back from its own bytes is expected."""

import base64
import datetime as dt
import decimal
import io
import json
import math
import uuid

import fastavro

from common import integer, real, text

decimal.getcontext().prec = 100
EPOCH = dt.datetime(1970, 1, 1)
LOGICAL = [
    ("int", "date"),
    ("int", "time-millis"),
    ("long", "time-micros"),
    ("long", "timestamp-millis"),
    ("long", "timestamp-micros"),
    ("string", "uuid"),
    ("long", "local-timestamp-millis"),
    ("long", "local-timestamp-micros"),
]
PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "string", "bytes"]


def fraction(microseconds):
    return (".%06d" % microseconds).rstrip("0").rstrip(".")


class Generator:
    def __init__(self, rng):
        self.rng, self.named, self.finished = rng, {}, []

    def define(self, schema):
        schema["name"] = "%s.T%d" % (self.rng.choice(["a", "a.b"]), len(self.named))
        self.named[schema["name"]] = schema
        return schema

    def record(self, depth):
        schema = self.define({"type": "record"})
        types = [self.schema(depth + 1) for _ in range(self.rng.randrange(7))]
        if self.rng.random() < 0.2:
            types.append(["null", schema["name"]])
        schema["fields"] = [{"name": "f%d" % i, "type": t} for i, t in enumerate(types)]
        self.finished.append(schema["name"])
        return schema

    def schema(self, depth, in_union=False):
        rng = self.rng
        pick = rng.randrange(11 if depth < 4 else 7)
        if pick == 2:
            return dict(zip(("type", "logicalType"), rng.choice(LOGICAL)))
        if pick == 3:
            base = (
                self.define({"type": "fixed", "size": 16})
                if rng.random() < 0.5
                else {"type": "bytes"}
            )
            base.update(logicalType="decimal", precision=36, scale=rng.randrange(30))
            return base
        if pick == 4:
            return self.define({"type": "enum", "symbols": ["A", "B", "C"]})
        if pick == 5:
            return self.define({"type": "fixed", "size": rng.randrange(1, 6)})
        if pick == 6 and self.finished:
            return rng.choice(self.finished)
        if pick == 7:
            return {"type": "array", "items": self.schema(depth + 1)}
        if pick == 8:
            return {"type": "map", "values": self.schema(depth + 1)}
        if pick == 9:
            return self.record(depth)
        if pick == 10 and not in_union:
            other = self.schema(depth + 1, True)
            if other == "null":
                return ["null", "boolean", "long", "string"]
            return rng.choice([["null", other], [other, "null"]])
        return rng.choice(PRIMITIVES)

    def moment(self, name):
        rng = self.rng
        at = EPOCH + dt.timedelta(seconds=rng.randrange(-60 * 10**9, 250 * 10**9))
        at = at.replace(microsecond=rng.choice([0, 500000, rng.randrange(10**6)]))
        if name.endswith("millis"):
            at = at.replace(microsecond=at.microsecond // 1000 * 1000)
        if name.startswith("time-"):
            return at.time()
        unit = dt.timedelta(microseconds=1000 if name.endswith("millis") else 1)
        return at.date() if name == "date" else (at - EPOCH) // unit

    def value(self, schema, depth=0):
        rng = self.rng
        if isinstance(schema, list):
            return self.value("null" if depth > 6 else rng.choice(schema), depth)
        if isinstance(schema, str):
            schema = self.named.get(schema, {"type": schema})
        kind, name = schema["type"], schema.get("logicalType")
        if name == "decimal":
            return decimal.Decimal(integer(rng, 118, True)).scaleb(-schema["scale"])
        if name:
            return uuid.UUID(int=rng.getrandbits(128)) if name == "uuid" else self.moment(name)
        return {
            "null": lambda: None,
            "boolean": lambda: rng.random() < 0.5,
            "int": lambda: integer(rng, 32, True),
            "long": lambda: integer(rng, 64, True),
            "float": lambda: real(rng, True),
            "double": lambda: real(rng, False),
            "string": lambda: text(rng),
            "bytes": lambda: rng.randbytes(rng.randrange(9)),
            "fixed": lambda: rng.randbytes(schema["size"]),
            "enum": lambda: rng.choice(schema["symbols"]),
            "array": lambda: [
                self.value(schema["items"], depth + 1) for _ in range(rng.randrange(4))
            ],
            "map": lambda: {
                text(rng): self.value(schema["values"], depth + 1) for _ in range(rng.randrange(3))
            },
            "record": lambda: {
                f["name"]: self.value(f["type"], depth + 1) for f in schema["fields"]
            },
        }[kind]()


def as_json(v):
    """A value of fastavro in the form that docs/api/schema-registry.md describes."""
    if isinstance(v, dict):
        return {name: as_json(item) for name, item in v.items()}
    if isinstance(v, list):
        return [as_json(item) for item in v]
    if isinstance(v, bytes):
        return base64.b64encode(v).decode()
    if isinstance(v, decimal.Decimal):
        return format(v, "f")
    if isinstance(v, (dt.datetime, dt.time)):
        whole = v.replace(microsecond=0, tzinfo=None).isoformat()
        return whole + fraction(v.microsecond) + ("Z" if v.tzinfo else "")
    if isinstance(v, (dt.date, uuid.UUID)):
        return str(v)
    if isinstance(v, float) and not math.isfinite(v):
        return json.dumps(v)
    return v


def case(rng):
    """Returns the schema, and pairs of bytes and their expected JSON."""
    generator = Generator(rng)
    schema = generator.record(0)
    source = json.dumps(schema)
    parsed, values = fastavro.parse_schema(json.loads(source)), []
    for _ in range(10):
        out = io.BytesIO()
        fastavro.schemaless_writer(out, parsed, generator.value(schema))
        read = fastavro.schemaless_reader(io.BytesIO(out.getvalue()), parsed)
        values.append((out.getvalue(), as_json(read)))
    return {"type": "AVRO", "text": source}, values
