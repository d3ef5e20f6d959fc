import CChardOpenSSL
import Glibc

/// A readable reason why TLS failed: an unusable file, an untrusted peer or a protocol mismatch.
package struct TLSError: Error, Sendable, Hashable, CustomStringConvertible {
    /// What the user must fix.
    package enum Cause: Sendable, Hashable {
        /// No trusted CA has signed the peer's certificate.
        case authority
        /// The certificate has expired, or is not valid yet.
        case date
        /// The certificate is for another host.
        case name
        /// The peer has rejected the connection.
        case refusal
        /// The peer uses another protocol.
        case noTLS
        case other
    }

    package let description: String
    package let cause: Cause

    package init(_ description: String, _ cause: Cause = .other) {
        self.description = description
        self.cause = cause
    }

    /// Why a connection failed, other than by certificate verification.
    static func last() -> TLSError {
        let code = ERR_peek_error()
        return TLSError(lastReason(), cause(of: code))
    }

    private static func cause(of code: UInt) -> Cause {
        guard ERR_GET_LIB(code) == ERR_LIB_SSL else { return .other }
        switch ERR_GET_REASON(code) {
        case SSL_R_HTTP_REQUEST, SSL_R_WRONG_VERSION_NUMBER, SSL_R_PACKET_LENGTH_TOO_LONG: return .noTLS
        case SSL_AD_REASON_OFFSET...: return .refusal
        default: return .other
        }
    }

    /// Describes and clears this thread's OpenSSL errors. Only the first is described, because it is the cause of the
    /// others.
    static func lastReason() -> String {
        defer { ERR_clear_error() }
        return reason(ERR_get_error())
    }

    private static func reason(_ code: UInt) -> String {
        let library = ERR_GET_LIB(code)
        let reason = ERR_GET_REASON(code)
        switch (library, reason) {
        case (ERR_LIB_NONE, _): return "OpenSSL reported no reason"
        case (ERR_LIB_SYS, _): return String(cString: strerror(reason))
        case (ERR_LIB_X509, X509_R_KEY_VALUES_MISMATCH), (ERR_LIB_X509, X509_R_KEY_TYPE_MISMATCH),
            (ERR_LIB_SSL, SSL_R_NO_CERTIFICATE_ASSIGNED):
            return "the key does not match the certificate"
        case (ERR_LIB_PEM, PEM_R_NO_START_LINE), (ERR_LIB_OSSL_DECODER, Int32(ERR_R_UNSUPPORTED)):
            return "it contains no usable PEM certificate or key"
        // This is the result of declining the password prompt.
        case (ERR_LIB_CRYPTO, Int32(ERR_R_INTERRUPTED_OR_CANCELLED)): return "the key is encrypted with a password"
        case (ERR_LIB_SSL, SSL_R_HTTP_REQUEST): return "received plain HTTP instead of TLS"
        case (ERR_LIB_SSL, SSL_R_WRONG_VERSION_NUMBER), (ERR_LIB_SSL, SSL_R_PACKET_LENGTH_TOO_LONG):
            return "the received data is not TLS"
        case (ERR_LIB_SSL, SSL_AD_REASON_OFFSET...): return "the peer rejected the connection: \(text(code))"
        default: return text(code)
        }
    }

    private static func text(_ code: UInt) -> String {
        ERR_reason_error_string(code).map { String(cString: $0) } ?? "OpenSSL error \(code)"
    }
}
