import Glibc
import Synchronization

/// The kernel's random numbers, many with one call: a call for each costs more than all else that an id takes.
package enum RandomWords {
    private static let store = Mutex<[UInt64]>([])

    package static func pair() -> (UInt64, UInt64) {
        store.withLock { words in
            if words.count < 2 { words = fresh() }
            return (words.removeLast(), words.removeLast())
        }
    }

    private static func fresh() -> [UInt64] {
        // As much as getentropy(3) gives at once.
        var words = [UInt64](repeating: 0, count: 32)
        let status = words.withUnsafeMutableBytes { getentropy($0.baseAddress!, $0.count) }
        precondition(status == 0, "cannot get random numbers from the kernel")
        return words
    }
}
