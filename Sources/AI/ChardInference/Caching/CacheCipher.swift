/// Encrypts the model responses that are cached in Redis.
package protocol CacheCipher: Sendable {
    func encrypt(_ response: [UInt8]) -> [UInt8]

    /// Decrypts a cached response. Returns nil if that fails, which counts as a cache miss.
    func decrypt(answer ciphertext: [UInt8]) -> [UInt8]?
}
