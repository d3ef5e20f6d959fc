import CChardOpenSSL
import Synchronization

/// An incremental SHA-256.
package final class DigestStream: Sendable {
    private struct Context: ~Copyable {
        let pointer: OpaquePointer?

        init() {
            chard_openssl_prepare()
            pointer = EVP_MD_CTX_new()
            precondition(EVP_DigestInit_ex(pointer, EVP_sha256(), nil) == 1, "OpenSSL cannot compute SHA-256")
        }

        deinit { EVP_MD_CTX_free(pointer) }
    }

    private let context = Mutex(Context())

    package init() {}

    package func add(_ bytes: some Sequence<UInt8>) {
        let bytes = Array(bytes)
        let status = context.withLock { EVP_DigestUpdate($0.pointer, bytes, bytes.count) }
        precondition(status == 1, "OpenSSL cannot update a SHA-256 digest")
    }

    /// The digest of all added bytes. Nothing can be added afterwards.
    package func end() -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        let status = context.withLock { EVP_DigestFinal_ex($0.pointer, &digest, nil) }
        precondition(status == 1, "OpenSSL cannot finalize a SHA-256 digest")
        return digest
    }
}
