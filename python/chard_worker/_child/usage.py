"""Measures what one task uses. `Sources/Worker/ChardEngine/Events/RunMeasurement.swift` reads the result."""

import contextlib
import os
import struct
from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getpagesize, getrusage
from time import monotonic, thread_time_ns

#: Microseconds of CPU time; then the resident bytes, their growth and their peak, which is 0 if it is unknown.
_CPU = struct.Struct(">q")
_CPU_AND_MEMORY = struct.Struct(">qqqq")
_PAGE_SIZE = getpagesize()
#: Seconds for which the previous task's last reading serves as this task's first.
_REUSE_READING_SECONDS = 0.01
#: A shorter run has not waited for a subprocess or freed much memory.
_BRIEF_RUN_SECONDS = 0.0003
#: Seconds after which the memory is read again, even without page faults.
_STALE_MEMORY_SECONDS = 0.1
#: The kernel's counters of resident pages are approximate.
_TOLERANCE = 1 << 20
#: Receiving a larger message changes the memory noticeably.
_LARGE_MESSAGE = 1 << 16


class ThreadMeter:
    """Measures the CPU time of a task on its thread. Memory is not measured, because all threads share it."""

    _began = 0

    def start(self, message_size: int) -> None:
        self._began = thread_time_ns()

    def stop(self, result_size: int) -> bytes:
        return _CPU.pack((thread_time_ns() - self._began) // 1000)


class ProcessMeter:
    """Measures CPU time and memory in a process that runs one task at a time.

    Short tasks that follow each other cost one system call each.
    """

    def __init__(self) -> None:
        self._statm: int | None = None
        #: When the CPU time and the memory were last read.
        self._time = self._memory_time = -_STALE_MEMORY_SECONDS
        self._began = 0.0
        self._own_cpu = self._children_cpu = 0.0
        self._faults = 0
        #: Bytes. The resident ones are 0 if they are unknown.
        self._resident = self._anonymous = self._high_mark = 0
        self._can_reset = True

    def start(self, message_size: int) -> None:
        self._began = now = monotonic()
        if now - self._time > _REUSE_READING_SECONDS or message_size > _LARGE_MESSAGE:
            self._read(now, is_brief=False)
        if self._high_mark > self._resident + _TOLERANCE and self._can_reset:
            self._reset_high_mark()

    def stop(self, result_size: int) -> bytes:
        """The encoded usage since `start`. A result of `result_size` bytes is still in memory, and is not growth."""
        cpu = self._own_cpu + self._children_cpu
        resident = self._resident
        anonymous = self._anonymous
        high_mark = self._high_mark
        now = monotonic()
        self._read(now, now - self._began < _BRIEF_RUN_SECONDS)
        microseconds = int((self._own_cpu + self._children_cpu - cpu) * 1e6)
        if not resident or not self._resident:
            return _CPU.pack(microseconds)

        growth = self._anonymous - anonymous
        if growth > 0:
            growth -= min(growth, result_size)

        peak = self._resident if self._resident > resident else resident
        if self._high_mark > high_mark:
            peak = max(peak, self._high_mark)
        elif high_mark > peak + _TOLERANCE:
            # An earlier peak hides this task's.
            peak = 0
        return _CPU_AND_MEMORY.pack(microseconds, self._resident, growth, peak)

    def _read(self, now: float, is_brief: bool) -> None:
        usage = getrusage(RUSAGE_SELF)
        self._time = now
        self._own_cpu = usage.ru_utime + usage.ru_stime
        self._high_mark = usage.ru_maxrss << 10
        faults = usage.ru_minflt + usage.ru_majflt
        if not is_brief:
            children = getrusage(RUSAGE_CHILDREN)
            self._children_cpu = children.ru_utime + children.ru_stime
        if not is_brief or faults != self._faults or now - self._memory_time > _STALE_MEMORY_SECONDS:
            self._faults = faults
            self._memory_time = now
            self._read_memory()

    def _read_memory(self) -> None:
        try:
            if self._statm is None:
                self._statm = os.open("/proc/self/statm", os.O_RDONLY)
            _, resident, from_files, _ = os.pread(self._statm, 128, 0).split(b" ", 3)
            # Pages of libraries and mapped files come and go, and are not a leak.
            self._resident = int(resident) * _PAGE_SIZE
            self._anonymous = (int(resident) - int(from_files)) * _PAGE_SIZE
        except (OSError, ValueError):
            self._resident = 0

    def _reset_high_mark(self) -> None:
        """Lowers `ru_maxrss` to the present size (proc(5)). A process that has switched its user may not."""
        self._can_reset = False
        with contextlib.suppress(OSError), open("/proc/self/clear_refs", "wb", buffering=0) as file:
            file.write(b"5")
            self._can_reset = True
        self._high_mark = getrusage(RUSAGE_SELF).ru_maxrss << 10
