"""Keeps a new child off the connections that the main process has opened since the pool started.

Two processes that share a connection read each other's replies. Celery's replacement children do share them.
"""

import _socket
import contextlib
import os
import stat


def open_sockets() -> dict[int, int]:
    """The descriptors of this process's sockets, with their inodes."""
    found = {}
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):
            if stat.S_ISSOCK((status := os.fstat(descriptor)).st_mode):
                found[descriptor] = status.st_ino
    return found


def disconnect(keep: set[int]) -> None:
    """In the child. A client then finds its connection closed by the server, and can open its own."""
    timeout = _socket.getdefaulttimeout()
    # With a default timeout, wrapping a socket would make it non-blocking in the main process too.
    _socket.setdefaulttimeout(None)
    closed, peer = _socket.socketpair()
    peer.close()
    for descriptor, inode in open_sockets().items():
        if inode not in keep and _is_connection(descriptor):
            os.dup2(closed.fileno(), descriptor, inheritable=False)
    closed.close()
    _socket.setdefaulttimeout(timeout)


def _is_connection(descriptor: int) -> bool:
    """Listening sockets, datagram sockets and socket pairs may be meant for sharing."""
    with contextlib.suppress(OSError):
        wrapped = _socket.socket(fileno=descriptor)
        try:
            return wrapped.type == _socket.SOCK_STREAM and bool(wrapped.getpeername())
        finally:
            wrapped.detach()
    return False
