import CChardOpenSSL
import ChardIO
import Glibc

/// Writes to librabbitmq's TLS connection, so that a batch of frames becomes one record instead of one per frame.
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

        let systemError = errno
        let tlsError = SSL_get_error(connection, result)
        ERR_clear_error()
        if tlsError == SSL_ERROR_WANT_WRITE {
            errno = EAGAIN
        } else if [0, EAGAIN, EINTR].contains(systemError) {
            // The failure is in the TLS layer, so the caller must not retry.
            errno = EPROTO
        } else {
            errno = systemError
        }
        return -1
    }
}
