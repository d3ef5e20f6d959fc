"""Keeps a new child off the connections that the main process has opened since the pool started.

Two processes that share a connection read each other's replies. Celery's replacement children do share them.
"""

import _socket
import contextlib
import os
import stat


def open_sockets() -> dict[int, int]:
    """The descriptors of this process's sockets, with their inodes."""
    sockets = {}
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):
            if stat.S_ISSOCK((status := os.fstat(descriptor)).st_mode):
                sockets[descriptor] = status.st_ino
    return sockets


def disconnect(keep: set[int]) -> None:
    """Replaces each connection whose inode is not in `keep` with a closed one. Call it in the child.

    A client then sees its connection as closed by the server, and opens its own.
    """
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
    """Returns whether the socket is a stream with a named peer.

    Listening sockets, datagram sockets and socket pairs may be meant for sharing.
    """
    with contextlib.suppress(OSError):
        wrapped = _socket.socket(fileno=descriptor)
        try:
            return wrapped.type == _socket.SOCK_STREAM and bool(wrapped.getpeername())
        finally:
            wrapped.detach()
    return False
