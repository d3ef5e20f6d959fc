import ChardTestWaiting
import Logging

extension Logger {
    package static let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    /// Passes its lines on.
    package static func telling(_ lines: Tally<String>) -> Logger {
        Logger(label: "test") { _ in Teller(lines: lines) }
    }

    private struct Teller: LogHandler {
        let lines: Tally<String>
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.debug

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { lines.add("\(event.message)") }
    }
}
