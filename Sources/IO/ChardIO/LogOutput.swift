// The compiler attributes `pollfd` to the first C module that includes it.
import CChardReactor
import Glibc
import Synchronization

/// Writes log lines to standard error, without blocking or ending the process if the disk or the reader fails.
///
/// Dropped lines are counted, and the count is logged when writing works again.
package final class LogOutput: Sendable {
    package static let standardError = LogOutput(descriptor: STDERR_FILENO)

    private struct State {
        var droppedLines = 0
        /// The `errno` of the first failed write.
        var errorCode: Int32 = 0
        /// Whether part of the failed line was written.
        var isMidLine = false
        /// The line that reports the dropped ones.
        var notice: String {
            let reason = errorCode == EAGAIN ? "the log reader was too slow" : String(cString: strerror(errorCode))
            return "\(isMidLine ? "\n" : "")\(droppedLines) log lines were dropped here: \(reason)\n"
        }
    }

    private let descriptor: Int32
    private let state = Mutex(State())
    /// How many milliseconds a line waits for a slow reader. Once a line was dropped, later ones do not wait.
    private static let timeout: Int32 = 200
    /// A writable pipe accepts this many bytes at once (POSIX, PIPE_BUF).
    private static let chunkSize = 4096

    package init(descriptor: Int32) { self.descriptor = descriptor }

    package func write(_ line: String) {
        state.withLock { state in
            if state.droppedLines > 0 {
                guard writeAll(state.notice, timeout: 0).error == 0 else {
                    state.droppedLines += 1
                    return
                }
                state = State()
            }
            let (error, written) = writeAll(line, timeout: Self.timeout)
            if error != 0 { state = State(droppedLines: 1, errorCode: error, isMidLine: written > 0) }
        }
    }

    /// Writes all of the text. The returned error is an `errno`, or 0 on success.
    private func writeAll(_ text: String, timeout: Int32) -> (error: Int32, written: Int) {
        let bytes = Array(text.utf8)
        var written = 0
        while written < bytes.count {
            var pollDescriptor = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            let ready = poll(&pollDescriptor, 1, timeout)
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

/// The signals that the kernel sends when a write fails.
package enum BrokenPipes {
    /// Keeps a closed pipe or the file size limit from ending a server. Programs that it starts get the default signal
    /// handling.
    package static func ignore() {
        signal(SIGPIPE, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)
    }
}
