package import CeleryProtocol
import OrderedCollections
import Synchronization

/// The options of a task's message that Celery's events omit. The monitor needs them to retry the task.
package struct MessageOptions: Sendable, Hashable {
    /// The event's type. It is outside the group `task`, because Celery's monitors take any `task-…` event for a state.
    package static let eventType = "message-options"

    package var priority: UInt8 = 0
    /// The hard time limit in seconds.
    package var timeLimit: Double?
    /// The soft time limit in seconds.
    package var softTimeLimit: Double?
    /// The format of the body. Nil for JSON, and for formats that only Python can write.
    package var serializer: ContentType?
    /// The name under which the task's writes are recorded, if that is not its ID.
    package var writer: String?

    init(_ message: TaskMessage) {
        priority = message.priority
        timeLimit = message.hardTimeLimit
        softTimeLimit = message.softTimeLimit
        serializer = Self.writable(message.contentType)
        let original = message.originalID
        writer = message.header(TaskContext.writerHeader)?.stringValue ?? (original == message.id ? nil : original)
    }

    /// Reads the fields of an event, and ignores invalid ones.
    package init(_ fields: CeleryMap) {
        func seconds(_ key: String) -> Double? {
            guard let value = fields[key]?.doubleValue, value > 0, value < 1e9 else { return nil }
            return value
        }

        priority = fields["priority"]?.intValue.flatMap { UInt8(exactly: $0) } ?? 0
        timeLimit = seconds("time_limit")
        softTimeLimit = seconds("soft_time_limit")
        serializer = Self.writable(fields["serializer"]?.stringValue.flatMap { ContentType(serializer: $0) })
        writer = fields["writer"]?.stringValue
    }

    package init(json: String) { self.init((try? JSONParser.parse(Array(json.utf8)))?.mapValue ?? [:]) }

    package var json: String { String(decoding: JSONWriter.bytes(.map(fields)), as: UTF8.self) }

    /// The fields of an event, for the options that are set.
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
    /// Emits a message's options. Call it only for tasks that failed and for the monitor's retries, so that other tasks
    /// need no additional event.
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
