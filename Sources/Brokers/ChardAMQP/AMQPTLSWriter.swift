import CChardOpenSSL
import ChardIO
import Glibc

/// librabbitmq's TLS connection, so that a batch of frames becomes one record instead of one record per frame.
///
/// It must not be used after librabbitmq has closed the socket.
final class AMQPTLSWriter {
    private let connection: OpaquePointer

    init(_ connection: OpaquePointer) {
        SSL_up_ref(connection)
        self.connection = connection
    }

    deinit { SSL_free(connection) }

    /// Behaves like `send`. After `EAGAIN`, OpenSSL expects the same bytes again.
    func send(_ bytes: UnsafeRawPointer, _ count: Int) -> Int {
        ERR_clear_error()
        var written = 0
        errno = 0
        let result = SSL_write_ex(connection, bytes, count, &written)
        if result == 1 { return written }
        let cause = errno
        let state = SSL_get_error(connection, result)
        ERR_clear_error()
        errno = state == SSL_ERROR_WANT_WRITE ? EAGAIN : [0, EAGAIN, EINTR].contains(cause) ? EPROTO : cause
        return -1
    }
}
