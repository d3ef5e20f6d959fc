import Glibc
import Synchronization

/// Buffers the kernel's random numbers, because a system call for each would dominate the cost of an ID.
package enum RandomWords {
    private static let buffer = Mutex<[UInt64]>([])

    /// Returns 128 random bits.
    package static func pair() -> (UInt64, UInt64) {
        buffer.withLock { words in
            if words.count < 2 { words = readFromKernel() }
            return (words.removeLast(), words.removeLast())
        }
    }

    private static func readFromKernel() -> [UInt64] {
        // 256 bytes are the most that getentropy(3) returns at once.
        var words = [UInt64](repeating: 0, count: 32)
        let status = words.withUnsafeMutableBytes { getentropy($0.baseAddress!, $0.count) }
        precondition(status == 0, "cannot get random numbers from the kernel")
        return words
    }
}
