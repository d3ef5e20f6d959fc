// Swift 6 treats C's `stdout` as unsafe shared state, but the C library locks the stream.
@preconcurrency import Glibc

/// The stream that `print` writes to.
package enum StandardOutput {
    /// Writes each line when it is printed. By default, a file or a pipe gets nothing until a buffer is full.
    ///
    /// Call it before anything is printed.
    package static func flushEachLine() { setvbuf(stdout, nil, _IOLBF, 0) }

    /// Flushes the stream. Returns the reason if some output was lost, and otherwise nil.
    package static func finish() -> String? {
        if fflush(nil) == 0 {
            guard ferror(stdout) != 0 else { return nil }
            // The stream does not keep the reason for an earlier failure, so another write must show it.
            if write(STDOUT_FILENO, "\n", 1) == 1 { return "some lines were lost" }
        }
        return String(cString: strerror(errno))
    }
}
