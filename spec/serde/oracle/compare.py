"""Compares sediment.serde with fastavro and Google's protobuf: compare.py SEED SCHEMAS LUA"""

import base64
import json
import os
import random
import struct
import subprocess
import sys

import avro_cases
import protobuf_cases


def same(ours, theirs):
    if isinstance(theirs, dict):
        return (
            isinstance(ours, dict)
            and ours.keys() == theirs.keys()
            and all(same(ours[k], theirs[k]) for k in ours)
        )
    if isinstance(theirs, list):
        return isinstance(ours, list) and len(ours) == len(theirs) and all(map(same, ours, theirs))
    if isinstance(ours, float) and isinstance(theirs, float) and ours != theirs:
        # fastavro widens a float, and Sediment writes its shortest text.
        return abs(ours) < 3.5e38 and struct.unpack("f", struct.pack("f", ours))[0] == theirs
    if isinstance(ours, float) and type(theirs) is int:  # Google prints a whole Value without ".0".
        return ours == theirs
    return repr(ours) == repr(theirs)


def compare(name, generate, seed, count, lua):
    cases = [generate(random.Random("%s %d" % (seed, i))) for i in range(count)]
    lines = [
        json.dumps(
            {"schema": schema, "values": [base64.b64encode(data).decode() for data, _ in values]}
        )
        for schema, values in cases
    ]
    script = os.path.join(os.path.dirname(__file__), "decode.lua")
    output = subprocess.run(
        [lua, script], input="\n".join(lines).encode(), stdout=subprocess.PIPE, check=True
    )
    results, total, failed = iter(output.stdout.decode().split("\n")), 0, 0
    for i, (_, values) in enumerate(cases):
        for data, expected in values:
            line = next(results)
            total += 1
            if expected is ... if line.startswith("!") else same(json.loads(line), expected):
                continue
            failed += 1
            if failed <= 3:
                print(
                    "%s schema %d, value %s\n  ours:   %s\n  theirs: %r"
                    % (name, i, data.hex(), line, expected)
                )
    print("%s on %s, seed %s: %d passed, %d failed" % (name, lua, seed, total - failed, failed))
    return failed


if __name__ == "__main__":
    arguments = sys.argv[1], int(sys.argv[2]), sys.argv[3]
    sys.exit(
        compare("Avro", avro_cases.case, *arguments)
        + compare("Protobuf", protobuf_cases.case, *arguments)
        > 0
    )
