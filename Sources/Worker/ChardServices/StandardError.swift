import Foundation

/// The process's standard error, for the messages of commands.
package enum StandardError {
    /// Writes a line. A failure to write is ignored.
    package static func write(_ line: String) {
        try? FileHandle.standardError.write(contentsOf: Data("\(line)\n".utf8))
    }
}
