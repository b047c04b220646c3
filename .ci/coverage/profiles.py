"""Turns the raw profile of a process into the text format that `llvm-profdata` reads.

The raw format changes with LLVM, and the tools read only their own version. Rust 1.100 writes
version 11, and Debian's llvm-22 reads version 10. The text format is the same in both.

The layout is that of `INSTR_PROF_RAW_HEADER` and `INSTR_PROF_DATA` in LLVM's
`llvm/include/llvm/ProfileData/InstrProfData.inc`, for a 64-bit little-endian program.
"""

import hashlib
import io
import struct
import zlib
from collections.abc import Iterator
from typing import NamedTuple

MAGIC = 0xFF6C70726F667281
VERSION = 11
COUNTER_BYTES = 8


class Header(NamedTuple):
    magic: int
    version: int
    binary_ids_bytes: int
    functions: int
    padding_before_counters: int
    counters: int
    padding_after_counters: int
    bitmap_bytes: int
    padding_after_bitmap: int
    uniform_counters: int
    padding_after_uniform_counters: int
    uniform_counters_delta: int
    names_bytes: int
    counters_delta: int


# Five more words follow those of `Header`.
HEADER = struct.Struct("<Q13q40x")
# The hashes of a function's name and structure, the address of its counters, and their number.
FUNCTION = struct.Struct("<QQq32xI12x")


def to_text(raw: bytes) -> str:
    header = Header(*HEADER.unpack_from(raw))
    if (header.magic, header.version) != (MAGIC, VERSION):
        raise SystemExit(
            f"error: expected a raw profile of version {VERSION}, found {header.version}; "
            f"adapt {__file__} to the LLVM of this toolchain"
        )

    functions_at = HEADER.size + header.binary_ids_bytes
    functions_end = functions_at + header.functions * FUNCTION.size
    counters_at = functions_end + header.padding_before_counters
    names_at = (
        counters_at
        + (header.counters + header.uniform_counters) * COUNTER_BYTES
        + header.padding_after_counters
        + header.bitmap_bytes
        + header.padding_after_bitmap
        + header.padding_after_uniform_counters
    )
    names = {hash_of(name): name for name in names_in(raw[names_at:][: header.names_bytes])}

    lines: list[str] = []
    functions = FUNCTION.iter_unpack(raw[functions_at:functions_end])
    for place, (name_hash, structure_hash, address, count) in enumerate(functions):
        # The address is relative to the function's own record, and the delta to the first record.
        offset = address + place * FUNCTION.size - header.counters_delta
        counters = struct.unpack_from(f"<{count}Q", raw, counters_at + offset)
        if any(counters):
            lines += [names[name_hash].decode(), *map(str, [structure_hash, count, *counters]), ""]
    return "\n".join(lines)


def hash_of(name: bytes) -> int:
    return int.from_bytes(hashlib.md5(name).digest()[:8], "little")


def names_in(section: bytes) -> Iterator[bytes]:
    """The section has blocks of names, each with its plain and its compressed length."""
    stream = io.BytesIO(section)
    while stream.tell() < len(section):
        plain, compressed = read_leb128(stream), read_leb128(stream)
        block = zlib.decompress(stream.read(compressed)) if compressed else stream.read(plain)
        yield from block.split(b"\x01")


def read_leb128(stream: io.BytesIO) -> int:
    number = shift = 0
    while True:
        byte = stream.read(1)[0]
        number |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return number
