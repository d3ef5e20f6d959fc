"""Makes ELF files from Debian 12 load with glibc 2.34 and GCC 11's libstdc++: symbol_versions.py FILE...

The linker binds each symbol to its newest version. Swift's libraries use three symbols whose newest version RHEL 9
and Amazon Linux 2023 lack. Every system still has their older versions, so this script binds them to those, in place.
`patchelf --clear-symbol-version` is not enough, because the file would still require the version.
"""

import mmap
import struct
import sys
from collections.abc import Iterator
from typing import NamedTuple

#: The first version of glibc's symbols, by ELF machine: x86-64 and ARM64.
FIRST_GLIBC = {62: b"GLIBC_2.2.5", 183: b"GLIBC_2.17"}
#: For each version that is too new, the symbols whose older version behaves the same for Chard.
REPLACEABLE = {
    b"GLIBC_2.35": {b"hypot", b"hypotf"},
    # std::condition_variable::wait. The versions differ only for threads that are cancelled.
    b"GLIBCXX_3.4.30": {b"_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"},
}
DYNSYM = 11
VERNEED = 0x6FFFFFFE
VERSYM = 0x6FFFFFFF
SYMBOL_SIZE = 24


class Section(NamedTuple):
    kind: int
    offset: int
    size: int
    link: int
    info: int


def sections(file: mmap.mmap) -> list[Section]:
    start, size, count = struct.unpack_from("<Q10xHH", file, 0x28)
    return [Section(*struct.unpack_from("<4xI16xQQII", file, start + number * size)) for number in range(count)]


def requirements(file: mmap.mmap, section: Section) -> Iterator[int]:
    """The offset of each required version (`Elf64_Vernaux`)."""
    library = section.offset
    for _ in range(section.info):
        count, first, following = struct.unpack_from("<2xH4xII", file, library)
        entry = library + first
        for _ in range(count):
            yield entry
            entry += struct.unpack_from("<12xI", file, entry)[0]
        library += following


def elf_hash(name: bytes) -> int:
    value = 0
    for byte in name:
        value = (value << 4) + byte
        value = (value ^ (value >> 24 & 0xF0)) & 0x0FFFFFFF
    return value


def lower(file: mmap.mmap) -> None:
    machine = int.from_bytes(file[18:20], "little")
    if file[:6] != b"\x7fELF\x02\x01" or machine not in FIRST_GLIBC:
        raise ValueError("it is not an ELF file for x86-64 or ARM64")
    older = {b"GLIBC_2.35": FIRST_GLIBC[machine], b"GLIBCXX_3.4.30": b"GLIBCXX_3.4.11"}
    listed = sections(file)
    by_kind = {section.kind: section for section in listed}
    if VERNEED not in by_kind:
        return
    strings = listed[by_kind[VERNEED].link]
    symbols = by_kind[DYNSYM]
    versions = by_kind[VERSYM]
    indexes = file[versions.offset:versions.offset + versions.size]

    def string(offset: int) -> bytes:
        return file[strings.offset + offset:file.find(b"\0", strings.offset + offset)]

    for entry in requirements(file, by_kind[VERNEED]):
        index, name = struct.unpack_from("<6xHI", file, entry)
        if (version := string(name)) not in older:
            continue
        users = {
            string(struct.unpack_from("<I", file, symbols.offset + number * SYMBOL_SIZE)[0])
            for number, (used,) in enumerate(struct.iter_unpack("<H", indexes))
            if used & 0x7FFF == index
        }
        if others := users - REPLACEABLE[version]:
            raise ValueError(f"{b', '.join(sorted(others)).decode()} needs {version.decode()}; do not use this symbol")
        wanted = older[version]
        found = file.find(wanted + b"\0", strings.offset, strings.offset + strings.size)
        if found >= 0:
            name = found - strings.offset
        elif len(wanted) == len(version):
            file[strings.offset + name:strings.offset + name + len(wanted)] = wanted
        else:
            raise ValueError(f"its string table has no {wanted.decode()}")
        struct.pack_into("<I", file, entry, elf_hash(wanted))
        struct.pack_into("<I", file, entry + 8, name)


def main(paths: list[str]) -> None:
    for path in paths:
        with open(path, "r+b") as opened, mmap.mmap(opened.fileno(), 0) as file:
            try:
                lower(file)
            except ValueError as error:
                sys.exit(f"error: cannot make {path} fit glibc 2.34: {error}")


if __name__ == "__main__":
    main(sys.argv[1:])
