"""Writes an object file with ICU's data for English only: icu_data.py lib_FoundationICU.a OUTPUT.o

Foundation links all of ICU's data. Chard needs the time zones and calendars, but formats and sorts nothing by language.
The object defines `__wrap_icudtNN_dat`, which the linker's option `--wrap=icudtNN_dat` uses instead of the archive's
data. ICU falls back to its root locale for a language that has no data.
"""

import re
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

#: The data of a language, such as `coll/de_AT.res`, and the dictionaries that find words in Asian scripts.
UNUSED = re.compile(r"(?!(en|en_001|en_US|en_US_POSIX)\.res)[a-z]{2,3}(_[A-Z0-9_]\w*|_)?\.res|.*\.dict")
ALIGNMENT = 16


def trimmed(package: bytes) -> bytes:
    """An ICU package has a header, a sorted table of (name, data) offsets, the names, and then the data."""
    if package[2:4] != b"\xda\x27" or package[12:16] != b"CmnD":
        raise ValueError("the data is not an ICU package")
    start = int.from_bytes(package[:2], "little")
    body = package[start:]
    table = list(struct.iter_unpack("<II", body[4:4 + 8 * int.from_bytes(body[:4], "little")]))
    ends = [offset for _, offset in table[1:]] + [len(body)]
    items = {body[name:body.index(0, name) + 1]: body[at:end] for (name, at), end in zip(table, ends, strict=True)}
    kept = {name: item for name, item in items.items() if not UNUSED.fullmatch(name[:-1].decode().split("/")[-1])}

    head = struct.pack("<I", len(kept))
    name_offset = 4 + 8 * len(kept)
    data = bytearray(b"".join(kept))
    first_name = name_offset
    for name, item in kept.items():
        data += bytes(-(start + first_name + len(data)) % ALIGNMENT)
        head += struct.pack("<II", name_offset, first_name + len(data))
        name_offset += len(name)
        data += item
    return package[:start] + head + data


def extract(archive: Path, folder: Path) -> tuple[str, bytes]:
    """The name and the content of the archive's data symbol."""
    listed = subprocess.run(["nm", "-A", "-S", archive], capture_output=True, text=True, check=True).stdout
    found = re.search(r":([^:]+):0+ ([0-9a-f]+) R (icudt\d+_dat)$", listed, re.M)
    if not found:
        raise ValueError("it defines no symbol icudtNN_dat")
    member, size, symbol = found.groups()
    subprocess.run(["ar", "x", archive.resolve(), member], cwd=folder, check=True)
    subprocess.run(["objcopy", "-O", "binary", "-j", ".rodata*", member, "all"], cwd=folder, check=True)
    return symbol, (folder / "all").read_bytes()[:int(size, 16)]


def main(archive: Path, output: Path) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        try:
            symbol, package = extract(archive, Path(scratch))
            Path(scratch, "data").write_bytes(trimmed(package))
        except ValueError as error:
            sys.exit(f"cannot read ICU's data in {archive}: {error}")
        # Not .rodata: Swift's objects make that section writable, and a worker unmaps only read-only pages.
        source = f'.section .icu_data,"a"\n.balign {ALIGNMENT}\n'
        source += f'.globl __wrap_{symbol}\n__wrap_{symbol}:\n.incbin "data"\n'
        subprocess.run(["as", "--noexecstack", "-o", output.resolve()], input=source.encode(), cwd=scratch, check=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
