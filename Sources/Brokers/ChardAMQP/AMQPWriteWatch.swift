import ChardIO
import Glibc
import Synchronization

/// Ends connections on which a publish can't be written in time.
///
/// A broker that is short of memory or disk space reads nothing more from its publishers. librabbitmq then waits without a limit
/// in the middle of a message, and with it the thread that looks after all others. Only somebody else can end that.
final class AMQPWriteWatch: Sendable {
    private struct State {
        /// The socket that is written to, open for as long as this is set.
        var writing: (descriptor: Int32, deadline: MonotonicTime)?
        var writes = 0
        var isWatched = false
        var hasEnded = false
    }

    private static let look = Duration.milliseconds(200)
    private let state = Mutex(State())

    /// Runs `body`, which writes to the socket.
    func during<Failure: Error>(
        _ descriptor: Int32,
        until deadline: MonotonicTime,
        _ body: () throws(Failure) -> Void
    ) throws(Failure) {
        let isFirst = state.withLock { state in
            state.writing = (descriptor, deadline)
            state.writes += 1
            state.hasEnded = false
            defer { state.isWatched = true }
            return !state.isWatched
        }
        defer { state.withLock { $0.writing = nil } }
        if isFirst { Task.detached { await self.watch() } }
        try body()
    }

    /// Whether the last write was ended because its time was over.
    var hasEnded: Bool { state.withLock(\.hasEnded) }

    /// Looks now and then for as long as something is written.
    private func watch() async {
        var writes = -1
        while let now = goesOn(after: writes) {
            writes = now
            try? await Task.sleep(for: Self.look)
        }
    }

    private func goesOn(after writes: Int) -> Int? {
        state.withLock { state in
            if let writing = state.writing, writing.deadline <= .now {
                shutdown(writing.descriptor, Int32(SHUT_RDWR))
                state.writing = nil
                state.hasEnded = true
            }
            guard state.writing != nil || state.writes != writes else {
                state.isWatched = false
                return nil
            }
            return state.writes
        }
    }
}
