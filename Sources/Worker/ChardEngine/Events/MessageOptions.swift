package import CeleryProtocol
import OrderedCollections
import Synchronization

/// The options of a task's message that Celery's events omit. The monitor needs them to retry the task.
package struct MessageOptions: Sendable, Hashable {
    /// Not `task-…`, which Celery's monitors would take for a state.
    package static let eventType = "message-options"

    package var priority: UInt8 = 0
    /// Seconds.
    package var timeLimit: Double?
    package var softTimeLimit: Double?
    /// Nil for JSON, and for formats that only Python can write.
    package var serializer: ContentType?
    /// What the task's writes are recorded under, if that is not its ID.
    package var writer: String?

    init(_ message: TaskMessage) {
        priority = message.priority
        timeLimit = message.hardTimeLimit
        softTimeLimit = message.softTimeLimit
        serializer = Self.writable(message.contentType)
        let original = message.originalID
        writer = message.header(TaskContext.writerHeader)?.stringValue ?? (original == message.id ? nil : original)
    }

    /// Ignores invalid fields.
    package init(_ fields: CeleryMap) {
        func seconds(_ key: String) -> Double? { fields[key]?.doubleValue.flatMap { $0 > 0 && $0 < 1e9 ? $0 : nil } }
        priority = fields["priority"]?.intValue.flatMap { UInt8(exactly: $0) } ?? 0
        (timeLimit, softTimeLimit) = (seconds("time_limit"), seconds("soft_time_limit"))
        serializer = Self.writable(fields["serializer"]?.stringValue.flatMap { ContentType(serializer: $0) })
        writer = fields["writer"]?.stringValue
    }

    package init(json: String) { self.init((try? JSONParser.parse(Array(json.utf8)))?.mapValue ?? [:]) }

    package var json: String { String(decoding: JSONWriter.bytes(.map(fields)), as: UTF8.self) }

    /// Only those that are set.
    package var fields: CeleryMap {
        var fields: CeleryMap = priority == 0 ? [:] : ["priority": .int(Int(priority))]
        fields["time_limit"] = timeLimit.map(CeleryValue.double)
        fields["soft_time_limit"] = softTimeLimit.map(CeleryValue.double)
        fields["serializer"] = serializer?.serializer.map(CeleryValue.string)
        fields["writer"] = writer.map(CeleryValue.string)
        return fields
    }

    private static func writable(_ type: ContentType?) -> ContentType? {
        type == .yaml || type == .msgpack ? type : nil
    }
}

extension EventSink {
    /// Only for tasks that failed and for the monitor's retries, so that the others need no additional event.
    func reportOptions(of message: TaskMessage, run: TaskRun?) {
        guard isEnabled else { return }
        var options = MessageOptions(message)
        options.writer =
            run?.state.withLock { $0.rare.retryHeaders[TaskContext.writerHeader]?.stringValue } ?? options.writer
        var fields = options.fields
        guard !fields.isEmpty else { return }
        fields["uuid"] = .string(message.id)
        add(MessageOptions.eventType, fields)
    }
}

extension TaskMessage {
    /// Appends the field `task_name` to an event whose `name` is a `shadow`.
    func writeRealName(into bytes: inout [UInt8]) {
        guard shadow != nil else { return }
        bytes.append(contentsOf: #", "task_name": "#.utf8)
        JSONWriter.write(.string(task), into: &bytes)
    }
}
