"""Appends the commit markers that transactions leave once compaction has removed their records.

    markers.py PORT TOPIC COUNT

It sends WriteTxnMarkers (version 1) for partition 0 to the test broker on loopback, as a
transaction coordinator does. Real transactions would take minutes.
"""
import socket
import struct
import sys

port, topic, count = int(sys.argv[1]), sys.argv[2].encode(), int(sys.argv[3])
PER_REQUEST, FIRST_PRODUCER = 100, 1 << 40


def compact(items):
    return bytes([len(items) + 1]) + b"".join(items)


def marker(producer):
    partitions = compact([struct.pack(">i", 0)])
    topics = compact([bytes([len(topic) + 1]) + topic + partitions + b"\0"])
    return struct.pack(">qh?", producer, 0, True) + topics + struct.pack(">i", 0) + b"\0"


markers = compact([marker(FIRST_PRODUCER + i) for i in range(PER_REQUEST)])
request = struct.pack(">hhih", 27, 1, 0, 0) + b"\0" + markers + b"\0"
with socket.create_connection(("127.0.0.1", port)) as broker:
    for _ in range(count // PER_REQUEST):
        broker.sendall(struct.pack(">i", len(request)) + request)
        broker.recv(struct.unpack(">i", broker.recv(4, socket.MSG_WAITALL))[0], socket.MSG_WAITALL)
