import Logging

extension Logger {
    /// Tells `CeleryLogHandler` that the message's line breaks are intended. Unlike metadata, other handlers do not
    /// print it.
    @TaskLocal static var keepsLineBreaks = false

    /// Logs a record of several lines, such as one with a traceback. Any other record is written as one line.
    package func log(
        level: Level,
        lines: [String],
        metadata: Metadata? = nil,
        file: String = #fileID,
        function: String = #function,
        line: UInt = #line
    ) {
        guard logLevel <= level else { return }
        let message: Message = "\(LogText.lines(lines))"
        Self.$keepsLineBreaks.withValue(true) {
            log(level: level, message, metadata: metadata, file: file, function: function, line: line)
        }
    }
}
