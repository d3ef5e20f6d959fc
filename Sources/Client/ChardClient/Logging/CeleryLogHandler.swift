import CeleryProtocol
import ChardIO
import Foundation
public import Logging
import OrderedCollections

/// Writes log lines to standard error in Celery's format, `[2026-01-02 03:04:05,678: INFO/MainProcess] text`, or as JSON.
public struct CeleryLogHandler: LogHandler {
    /// Set on one logger, it is that logger's alone.
    public var logLevel: Logger.Level {
        get { own ?? common.level }
        set { own = newValue }
    }
    private var own: Logger.Level?
    private let common: LogLevelSwitch
    private let format: LogFormat
    public var metadata: Logger.Metadata = [:]

    public init(level: Logger.Level) { self.init(LogLevelSwitch(level)) }

    init(_ level: LogLevelSwitch, _ format: LogFormat = .text) {
        common = level
        self.format = format
    }

    /// A logger that writes so.
    public static func logger(level: Logger.Level) -> Logger { logger(LogLevelSwitch(level)) }

    /// One whose level can be changed later, with that of all its copies.
    package static func logger(_ level: LogLevelSwitch, _ format: LogFormat = .text) -> Logger {
        Logger(label: "chard") { _ in CeleryLogHandler(level, format) }
    }

    public subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    public func log(event: LogEvent) {
        let line =
            switch format {
            case .text: text(event)
            case .json: json(event)
            case .logfmt: logfmt(event)
            }
        LogOutput.standardError.write(line)
    }

    func text(_ event: LogEvent) -> String {
        var text = Logger.keepsLineBreaks ? "\(event.message)" : LogText.line("\(event.message)")
        if let name = metadata[LogKeys.taskName], let id = metadata[LogKeys.taskID] {
            text = LogText.line("\(name)[\(id)]: ") + text
        }
        return "[\(Self.timestamp()): \(Self.name(of: event.level))/\(PoolMembership.processName)] \(text)\n"
    }

    func json(_ event: LogEvent) -> String {
        String(decoding: JSONWriter.bytes(.map(fields(event))), as: UTF8.self) + "\n"
    }

    /// As Go's and Heroku's programs write it: `level=INFO message="two words"`.
    func logfmt(_ event: LogEvent) -> String {
        fields(event).map { key, value in
            "\(LogText.line(key))=\(LogText.logfmtValue(value.stringValue ?? ""))"
        }.joined(separator: " ") + "\n"
    }

    /// What says the same in every line comes first.
    private func fields(_ event: LogEvent) -> CeleryMap {
        var line: CeleryMap = [
            "time": .string(Timestamp(microsecondsSince1970: WallClock.microseconds).iso),
            "level": .string(Self.name(of: event.level)),
            "process": .string(PoolMembership.processName),
            "message": .string("\(event.message)"),
        ]
        for (key, value) in metadata.merging(event.metadata ?? [:], uniquingKeysWith: { $1 }).sorted(by: { $0.key < $1.key })
        where line[key] == nil {
            line[key] = .string("\(value)")
        }
        return line
    }

    package static func name(of level: Logger.Level) -> String {
        switch level {
        case .trace, .debug: "DEBUG"
        case .info, .notice: "INFO"
        case .warning: "WARNING"
        case .error: "ERROR"
        case .critical: "CRITICAL"
        }
    }

    /// Local time, as Python's logging prints it.
    private static func timestamp() -> String {
        let microseconds = WallClock.microseconds
        let offset = Int64(LogTimeZone.secondsFromUTC)
        let seconds = microseconds / 1_000_000 + offset
        let (days, rest) = (seconds / 86_400, seconds % 86_400)
        let (year, month, day) = Timestamp.civil(days: Int(days))
        func pad(_ number: some BinaryInteger, _ width: Int = 2) -> String {
            let digits = String(number)
            return String(repeating: "0", count: max(0, width - digits.count)) + digits
        }
        return "\(pad(year, 4))-\(pad(month))-\(pad(day)) \(pad(rest / 3600)):\(pad(rest / 60 % 60)):\(pad(rest % 60)),"
            + pad(microseconds / 1000 % 1000, 3)
    }
}
