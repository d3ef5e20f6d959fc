import ChardIO
import Glibc
import Synchronization

/// A watchdog that shuts down a connection when a write to it exceeds its deadline.
///
/// A broker that is low on memory or disk space stops reading from its publishers. librabbitmq then blocks the
/// connection's thread in the middle of a message, without a timeout. Only another thread can end that call.
final class AMQPWriteWatch: Sendable {
    private struct State {
        /// The write in progress. Its socket stays open for as long as this is set.
        var writing: (descriptor: Int32, deadline: MonotonicTime)?
        /// Counts the writes, so that the watchdog can stop when the connection is idle.
        var writeCount = 0
        var isWatched = false
        var hasEnded = false
    }

    private static let checkInterval = Duration.milliseconds(200)
    private let state = Mutex(State())

    /// Runs `body`, which writes to the socket.
    func during<Failure: Error>(
        _ descriptor: Int32,
        until deadline: MonotonicTime,
        _ body: () throws(Failure) -> Void
    ) throws(Failure) {
        let needsWatcher = state.withLock { state in
            state.writing = (descriptor, deadline)
            state.writeCount += 1
            state.hasEnded = false
            let wasWatched = state.isWatched
            state.isWatched = true
            return !wasWatched
        }
        defer { state.withLock { $0.writing = nil } }
        if needsWatcher { Task.detached { await self.watch() } }
        try body()
    }

    /// Whether the watchdog has ended the last write.
    var hasEnded: Bool { state.withLock(\.hasEnded) }

    /// Checks the current write periodically, until an interval passes without any write.
    private func watch() async {
        var previousCount = -1
        while let count = check(previousCount: previousCount) {
            previousCount = count
            try? await Task.sleep(for: Self.checkInterval)
        }
    }

    /// Shuts the socket down if its write is overdue.
    ///
    /// - Returns: The number of writes so far, or nil if there was no activity and the watchdog should stop.
    private func check(previousCount: Int) -> Int? {
        state.withLock { state in
            if let writing = state.writing, writing.deadline <= .now {
                shutdown(writing.descriptor, Int32(SHUT_RDWR))
                state.writing = nil
                state.hasEnded = true
            }
            guard state.writing != nil || state.writeCount != previousCount else {
                state.isWatched = false
                return nil
            }
            return state.writeCount
        }
    }
}
