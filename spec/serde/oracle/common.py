"""Random scalars, with the edges of their ranges."""

import math
import struct


def integer(rng, bits, is_signed):
    low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if is_signed else (0, 2**bits - 1)
    return rng.choice(
        [0, low, high, rng.randint(low, high), rng.randint(low, high) >> rng.randrange(bits)]
    )


def real(rng, is_single):
    code = "<f" if is_single else "<d"
    noise = struct.unpack(code, rng.randbytes(struct.calcsize(code)))[0]
    short = round(rng.uniform(-1, 1) * 10 ** rng.randrange(-4, 16), rng.randrange(9))
    value = rng.choice(
        [noise, noise, short, short, short, 0.0, -0.0, math.inf, -math.inf, math.nan]
    )
    return struct.unpack(code, struct.pack(code, value))[0]


def text(rng):
    return "".join(rng.choice('abc "\\/\n\0\x1f\x7fö€😀') for _ in range(rng.randrange(8)))
