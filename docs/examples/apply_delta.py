"""A decoder for freshet's deltas; see docs/reference/writing-a-client.md#the-delta-format."""

import re, struct

DIGITS = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz~"
COMMAND = re.compile(rb"([\w~]+)(.)", re.S)

def apply_delta(base: bytes, delta: bytes) -> bytes:
    result, at, length = b"", 0, 0
    while True:
        match = COMMAND.match(delta, at)
        at, command, n = match.end(), match[2], 0
        for digit in match[1]:
            n = n * 64 + DIGITS.index(digit)
        if command == b"@":
            length = n
        elif command == b",":
            result += base[n:n + length]
        elif command == b":":
            result, at = result + delta[at:at + n], at + n
        elif command == b";":
            words = struct.iter_unpack(">I", result + bytes(-len(result) % 4))
            if sum(word for word, in words) % 2**32 != n:
                raise ValueError("the delta has another base")
            return result
