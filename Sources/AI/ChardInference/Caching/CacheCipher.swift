/// Encrypts the model responses that are cached in Redis.
package protocol CacheCipher: Sendable {
    func encrypt(_ answer: [UInt8]) -> [UInt8]

    /// Returns nil if the response cannot be decrypted, which counts as a cache miss.
    func decrypt(answer: [UInt8]) -> [UInt8]?
}
