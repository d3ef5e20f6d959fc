// The compiler counts `pollfd` among the first C module that includes it.
import CChardReactor
import Glibc
import Synchronization

/// Standard error for log lines: to write one neither ends the process nor holds it up, whatever becomes of the disk, or of
/// the program that reads. What can't be written is counted, and the count is told when it can be again.
package final class LogOutput: Sendable {
    package static let standardError = LogOutput(descriptor: STDERR_FILENO)

    private struct State {
        var lost = 0
        var reason: Int32 = 0
        /// Whether the line that failed has begun.
        var isMidLine = false
    }

    private let descriptor: Int32
    private let state = Mutex(State())
    /// Milliseconds that a line waits for a reader that is slow; those after it wait no more.
    private static let patience: Int32 = 200
    /// A pipe that can be written to takes so much at once (POSIX, PIPE_BUF).
    private static let piece = 4096

    package init(descriptor: Int32) { self.descriptor = descriptor }

    package func write(_ line: String) {
        state.withLock { state in
            if state.lost > 0 {
                let reason =
                    state.reason == EAGAIN ? "the log reader was too slow" : String(cString: strerror(state.reason))
                let note = "\(state.isMidLine ? "\n" : "")\(state.lost) log lines were dropped here: \(reason)\n"
                guard put(note, patience: 0).error == 0 else {
                    state.lost += 1
                    return
                }
                state = State()
            }
            let (error, written) = put(line, patience: Self.patience)
            if error != 0 { state = State(lost: 1, reason: error, isMidLine: written > 0) }
        }
    }

    private func put(_ text: String, patience: Int32) -> (error: Int32, written: Int) {
        let bytes = Array(text.utf8)
        var written = 0
        while written < bytes.count {
            var slot = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            let ready = poll(&slot, 1, patience)
            if ready == 0 { return (EAGAIN, written) }
            let count = bytes[written...].prefix(Self.piece).withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            if count < 0, errno != EINTR { return (errno, written) }
            written += max(0, count)
        }
        return (0, written)
    }
}

package enum BrokenPipes {
    /// For processes that serve: output that nobody takes, or that a limit of the file's size refuses, is no reason to end.
    /// Programs that such a process starts have the usual signals.
    package static func areSurvived() {
        signal(SIGPIPE, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)
    }
}
