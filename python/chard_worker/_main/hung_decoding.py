"""Interrupts a request of the worker that hangs while it decodes a message, as a pickle's own code can."""

import ctypes
import sys
import traceback
from types import FrameType

#: The functions that decode a message and compute its keys, and the function that serves a request.
_DECODING = {("chard_worker._child.message", "unpack"), ("chard_worker._main.key_values", "convert")}
_SERVING = "chard_worker._main.helper", "_handle"


class DecodingInterrupted(BaseException):
    """It is no `Exception`, so that neither a serializer nor the request catches it."""


def interrupt() -> None:
    """Raises `DecodingInterrupted` in the thread that decodes, if there is one. Call it from a signal handler."""
    for thread, frame in sys._current_frames().items():
        if not _is_decoding(frame):
            continue
        if frame is sys._getframe():
            raise DecodingInterrupted
        # In the solo pool, requests have their own thread. A blocking call is not cut short there.
        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(DecodingInterrupted))


def _is_decoding(frame: FrameType) -> bool:
    functions = {(caller.f_globals.get("__name__"), caller.f_code.co_name) for caller, _ in traceback.walk_stack(frame)}
    return _SERVING in functions and not functions.isdisjoint(_DECODING)
