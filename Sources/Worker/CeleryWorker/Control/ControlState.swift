import ChardIO
import Synchronization

/// What a worker remembers for `inspect` alone.
final class ControlState: Sendable {
    let startedAt = MonotonicTime.now
    private let samples = Mutex<[String]>([])
    private static let mostSamples = 1000

    /// Keeps a memory sample for `memdump`; of very many the oldest is dropped.
    func remember(sample: String) {
        samples.withLock { samples in
            if samples.count == Self.mostSamples { samples.removeFirst() }
            samples.append(sample)
        }
    }

    /// The samples so far; they begin anew.
    func takeSamples() -> [String] {
        samples.withLock { samples in
            defer { samples = [] }
            return samples
        }
    }
}
