import CeleryProtocol
import ChardTestRandom
import Logging
import Synchronization
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

struct CeleryLogHandlerTests {
    private func event(_ text: String, _ metadata: Logger.Metadata? = nil) -> LogEvent {
        LogEvent(
            level: .warning,
            message: "\(text)",
            metadata: metadata,
            source: nil,
            file: #fileID,
            function: #function,
            line: #line
        )
    }

    /// grep takes a file with a zero byte for binary.
    @Test func controlCharactersAreEscaped() {
        let line = CeleryLogHandler(level: .info).text(event("a\0b\tc\nd\u{1b}[31m"))
        #expect(line.hasSuffix("] a\\x00b\tc\\nd\\x1b[31m\n"))
        #expect(LogText.line("'x\n[forged]'") == "'x\\n[forged]'")
    }

    @Test func noTextBeginsALineOrSendsAnEscapeCode() throws {
        let controls = "\n\r\0\u{1b}\u{7f}\u{85}\u{9b}\u{2028}\u{2029}"
        for text in ClusteredText.samples(around: controls + "\"\\ =") {
            var handler = CeleryLogHandler(level: .info)
            handler.metadata = [LogKeys.taskName: "\(text)", LogKeys.taskID: "\(text)"]
            for line in [handler.text(event(text)), handler.logfmt(event(text, [text: "1"]))] {
                #expect(line.unicodeScalars.filter(controls.unicodeScalars.contains).elementsEqual(["\n"]))
            }

            let json = handler.json(event(text))
            #expect(json.utf8.count { $0 < 0x20 || $0 > 0x7f } == 1)
            let message = try JSONParser.parse(Array(json.utf8))["message"]?.stringValue
            #expect(message.map { Array($0.utf8) } == Array(text.utf8))
        }
    }

    @Test func noTextEndsAValueOfLogfmt() throws {
        for text in ClusteredText.samples(around: "\"\\ =") {
            let value = LogText.logfmtValue(text)
            let isQuoted = text.utf8.contains(where: "\"\\ =".utf8.contains)
            // Without control characters, a quoted value is also a JSON string.
            let read = try isQuoted ? JSONParser.parse(Array(value.utf8)).stringValue : value
            #expect(read.map { Array($0.utf8) } == Array(text.utf8))
        }
    }

    @Test func onlyIntendedLineBreaksAreKept() {
        let recorder = Recorder()
        let logger = Logger(label: "test") { _ in RecordingHandler(recorder: recorder) }
        logger.log(level: .error, lines: ["failed: a\nb", "Traceback", "  File \u{1b}"])
        logger.error("c\nd")
        let texts = recorder.lines.withLock { $0 }.map { $0.drop { $0 != "]" } }
        #expect(texts == ["] failed: a\\nb\nTraceback\n  File \\x1b\n", "] c\\nd\n"])
    }

    private final class Recorder: Sendable {
        let lines = Mutex<[String]>([])
    }

    private struct RecordingHandler: LogHandler {
        let recorder: Recorder
        var logLevel = Logger.Level.info
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            let line = CeleryLogHandler(level: .info).text(event)
            recorder.lines.withLock { $0.append(line) }
        }
    }

    @Test func jsonHasTheWholeTextAndTheTask() throws {
        let handler = CeleryLogHandler(LogLevelSwitch(.info), .json)
        let line = handler.json(event("Task a[1] raised\nTraceback", [LogKeys.taskID: "1", LogKeys.taskName: "a"]))
        #expect(line.count { $0 == "\n" } == 1 && line.hasSuffix("}\n"))
        let value = try JSONParser.parse(Array(line.utf8))
        #expect(value["message"] == "Task a[1] raised\nTraceback" && value["level"] == "WARNING")
        #expect(value["task_id"] == "1" && value["task_name"] == "a")
    }

    @Test func logfmtQuotesWhatNeedsIt() {
        let handler = CeleryLogHandler(LogLevelSwitch(.info), .logfmt)
        let line = handler.logfmt(
            event("a \"b\"\n\\c=1", [LogKeys.taskID: "x=1", LogKeys.taskName: "shop.mail", "none": ""])
        )
        let fields = #" message="a \"b\"\n\\c=1" none="" task_id="x=1" task_name=shop.mail"#
        #expect(line.hasSuffix(fields + "\n"))
        #expect(line.contains(" level=WARNING ") && line.hasPrefix("time=2"))
    }
}
