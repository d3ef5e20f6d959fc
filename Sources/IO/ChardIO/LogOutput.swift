// The compiler attributes `pollfd` to the first C module that includes it.
import CChardReactor
import Glibc
import Synchronization

/// Writes log lines to standard error, and never blocks or ends the process if the disk or the reader fails. Dropped
/// lines are counted, and the count is logged when writing works again.
package final class LogOutput: Sendable {
    package static let standardError = LogOutput(descriptor: STDERR_FILENO)

    private struct State {
        var lost = 0
        var reason: Int32 = 0
        /// Whether part of the failed line was written.
        var isMidLine = false
    }

    private let descriptor: Int32
    private let state = Mutex(State())
    /// How many milliseconds a line waits for a slow reader. Later lines do not wait.
    private static let timeout: Int32 = 200
    /// A writable pipe accepts this many bytes at once (POSIX, PIPE_BUF).
    private static let chunkSize = 4096

    package init(descriptor: Int32) { self.descriptor = descriptor }

    package func write(_ line: String) {
        state.withLock { state in
            if state.lost > 0 {
                let reason =
                    state.reason == EAGAIN ? "the log reader was too slow" : String(cString: strerror(state.reason))
                let note = "\(state.isMidLine ? "\n" : "")\(state.lost) log lines were dropped here: \(reason)\n"
                guard put(note, timeout: 0).error == 0 else {
                    state.lost += 1
                    return
                }
                state = State()
            }
            let (error, written) = put(line, timeout: Self.timeout)
            if error != 0 { state = State(lost: 1, reason: error, isMidLine: written > 0) }
        }
    }

    private func put(_ text: String, timeout: Int32) -> (error: Int32, written: Int) {
        let bytes = Array(text.utf8)
        var written = 0
        while written < bytes.count {
            var slot = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            let ready = poll(&slot, 1, timeout)
            if ready == 0 { return (EAGAIN, written) }
            let count = bytes[written...].prefix(Self.chunkSize).withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            if count < 0, errno != EINTR { return (errno, written) }
            written += max(0, count)
        }
        return (0, written)
    }
}

package enum BrokenPipes {
    /// For servers: a closed pipe or the file size limit must not end the process. Programs that it starts get the
    /// default signal handling.
    package static func ignore() {
        signal(SIGPIPE, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)
    }
}
