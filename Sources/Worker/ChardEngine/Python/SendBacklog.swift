import Synchronization

/// Counts the unconfirmed messages of all Python tasks, and decides whether a child must wait for its confirms.
///
/// During a memory or disk alarm, RabbitMQ confirms nothing until its queues are drained. If every child waited, the
/// alarm would never end.
final class SendBacklog: Sendable {
    private struct State {
        var isBlocked = false
        var bytes = 0
        /// The signals of the waits for confirms, by the waits' numbers.
        var signals: [Int: ChangeSignal] = [:]
        var lastNumber = 0
    }

    private let maxBytes: Int
    private let state = Mutex(State())

    init(maxBytes: Int = 16 << 20) { self.maxBytes = maxBytes }

    /// Whether a child may continue without its confirms.
    var releasesChildren: Bool { state.withLock { $0.isBlocked && $0.bytes <= maxBytes } }

    func setBlocked(_ isBlocked: Bool) {
        let signals = state.withLock { state -> [ChangeSignal] in
            let wasBlocked = exchange(&state.isBlocked, with: isBlocked)
            return isBlocked && !wasBlocked ? Array(state.signals.values) : []
        }
        for signal in signals { signal.notify() }
    }

    func add(bytes: Int) { state.withLock { $0.bytes += bytes } }
    func remove(bytes: Int) { state.withLock { $0.bytes -= bytes } }

    /// Waits until a task's messages are confirmed, or its child may continue without that.
    ///
    /// - Parameter signal: Is notified when `isConfirmed` may have changed.
    func wait(on signal: ChangeSignal, until isConfirmed: () -> Bool) async {
        let number = state.withLock { state in
            state.lastNumber += 1
            state.signals[state.lastNumber] = signal
            return state.lastNumber
        }
        defer { state.withLock { $0.signals[number] = nil } }
        await signal.wait { isConfirmed() || releasesChildren }
    }
}
