import OrderedCollections

/// Writes events as JSON, keys in the order in which Python's worker has them: `hostname, utcoffset, pid, clock`, the
/// fields, `timestamp, type` (`celery/events/dispatcher.py` `_prepare_event`, `celery/events/event.py` `Event`).
public struct EventFormat: Sendable {
    let prefix: [UInt8]

    /// - Parameters:
    ///   - hostname: The node name of the sender.
    ///   - utcoffset: Hours that local time lies **west** of UTC: -2 in Helsinki's winter (`celery/utils/time.py`).
    ///   - pid: The process id of the sender.
    public init(hostname: String, utcoffset: Double, pid: Int) {
        var bytes: [UInt8] = []
        bytes.append(contentsOf: "{\"hostname\": ".utf8)
        JSONWriter.append(hostname, to: &bytes)
        bytes.append(contentsOf: ", \"utcoffset\": ".utf8)
        JSONWriter.append(utcoffset, to: &bytes)
        bytes.append(contentsOf: ", \"pid\": ".utf8)
        JSONWriter.append(pid, to: &bytes)
        bytes.append(contentsOf: ", \"clock\": ".utf8)
        prefix = bytes
    }

    /// Appends a task event.
    ///
    /// - Parameters:
    ///   - clock: The sender's logical clock.
    ///   - now: Microseconds since 1970, UTC.
    ///   - task: What the task is, where no event before this one tells it.
    public func write(
        _ event: TaskEvent,
        id: String,
        clock: Int,
        now: Int64,
        about task: TaskEvent.Description? = nil,
        into bytes: inout [UInt8]
    ) {
        bytes.append(contentsOf: prefix)
        JSONWriter.append(clock, to: &bytes)
        bytes.append(contentsOf: Self.uuidKey)
        JSONWriter.append(id, to: &bytes)
        event.writeFields(into: &bytes, about: task)
        appendTime(now, &bytes)
        switch event {
        case .started: bytes.append(contentsOf: Self.startedEnd)
        case .succeeded: bytes.append(contentsOf: Self.succeededEnd)
        default: end(event.type, &bytes)
        }
    }

    /// Appends an event of any type.
    public func write(_ type: String, fields: CeleryMap, clock: Int, now: Int64, into bytes: inout [UInt8]) {
        bytes.append(contentsOf: prefix)
        JSONWriter.append(clock, to: &bytes)
        for (name, value) in fields where !Self.ownKeys.contains(name) {
            JSONWriter.separate(&bytes)
            JSONWriter.append(name, to: &bytes)
            bytes.append(contentsOf: ": ".utf8)
            JSONWriter.write(value, into: &bytes)
        }
        appendTime(now, &bytes)
        end(type, &bytes)
    }

    private static let startedEnd = Array(#", "type": "task-started"}"#.utf8)
    private static let succeededEnd = Array(#", "type": "task-succeeded"}"#.utf8)
    private static let uuidKey = Array(", \"uuid\": ".utf8)
    private static let timestampKey = Array(", \"timestamp\": ".utf8)
    private static let typeKey = Array(", \"type\": ".utf8)
    /// No custom field may take the place of these.
    private static let ownKeys: Set<String> = ["hostname", "utcoffset", "pid", "clock", "timestamp", "type"]

    func appendTime(_ now: Int64, _ bytes: inout [UInt8]) {
        bytes.append(contentsOf: Self.timestampKey)
        JSONWriter.append(Int(now / 1_000_000), to: &bytes)
        let fraction = UInt32(truncatingIfNeeded: now % 1_000_000)
        JSONWriter.append(7, to: &bytes) { output in
            output.append(ASCII.dot)
            var rest = fraction
            for _ in 0..<6 {
                output.append(ASCII.zero &+ UInt8(truncatingIfNeeded: rest / 100_000 % 10))
                rest = rest % 100_000 &* 10
            }
        }
    }

    private func end(_ type: String, _ bytes: inout [UInt8]) {
        bytes.append(contentsOf: Self.typeKey)
        JSONWriter.append(type, to: &bytes)
        bytes.append(ASCII.closeBrace)
    }
}
