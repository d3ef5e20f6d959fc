import ChardClient
import Foundation

/// The process's standard error, for the messages of commands.
package enum StandardError {
    /// Writes a line, with its control characters escaped. A failure to write is ignored.
    package static func write(_ line: String) {
        try? FileHandle.standardError.write(contentsOf: Data("\(LogText.printable(line))\n".utf8))
    }
}
