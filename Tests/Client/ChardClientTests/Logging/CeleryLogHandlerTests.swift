import CeleryProtocol
import Logging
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
        #expect(line.hasSuffix("] a\\x00b\tc\nd\\x1b[31m\n"))
        #expect(LogText.line("'x\n[forged]'") == "'x\\n[forged]'")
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
