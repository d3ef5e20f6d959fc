/// Encrypts the answers that are cached in Redis.
package protocol CacheCipher: Sendable {
    func encrypt(_ answer: [UInt8]) -> [UInt8]
    /// Nil if it cannot be read, which is a cache miss.
    func decrypt(answer: [UInt8]) -> [UInt8]?
}
