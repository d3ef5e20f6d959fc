extension EventFormat {
    /// The constant parts of a `task-received` event.
    private enum Fragment {
        static let id = Array(#", "uuid": "#.utf8)
        static let name = Array(#", "name": "#.utf8)
        static let args = Array(#", "args": ""#.utf8)
        static let kwargs = Array(#"", "kwargs": ""#.utf8)
        static let root = Array(#"", "root_id": "#.utf8)
        static let parent = Array(#", "parent_id": "#.utf8)
        static let rest = Array(#", "retries": 0, "eta": null, "expires": null, "queue": "#.utf8)
        static let end = Array(#", "type": "task-received"}"#.utf8)
        static let null = Array("null".utf8)
    }

    /// Whether `writeReceived` can write the message's event. That holds for most messages.
    package static func isUsual(_ message: TaskMessage) -> Bool {
        guard message.retries == 0, message.eta == nil, message.expires == nil, message.group == nil,
            let args = message.argsReprRange, let kwargs = message.kwargsReprRange
        else { return false }
        let bytes = message.bytes
        return JSONWriter.isPlain(bytes.span.extracting(args)) && JSONWriter.isPlain(bytes.span.extracting(kwargs))
    }

    /// Appends the same bytes as `write(.received(…))`, without building a description first.
    ///
    /// The message must satisfy `isUsual`.
    package func writeReceived(
        _ message: TaskMessage,
        queue: String,
        clock: Int,
        now: Int64,
        into bytes: inout [UInt8]
    ) {
        func append(_ text: String?, to bytes: inout [UInt8]) {
            if let text { JSONWriter.append(text, to: &bytes) } else { bytes.append(contentsOf: Fragment.null) }
        }

        bytes.append(contentsOf: prefix)
        JSONWriter.append(clock, to: &bytes)
        bytes.append(contentsOf: Fragment.id)
        JSONWriter.append(message.id, to: &bytes)
        bytes.append(contentsOf: Fragment.name)
        JSONWriter.append(message.name, to: &bytes)
        bytes.append(contentsOf: Fragment.args)
        bytes.append(contentsOf: message.bytes[message.argsReprRange ?? 0..<0])
        bytes.append(contentsOf: Fragment.kwargs)
        bytes.append(contentsOf: message.bytes[message.kwargsReprRange ?? 0..<0])
        bytes.append(contentsOf: Fragment.root)
        append(message.rootID, to: &bytes)
        bytes.append(contentsOf: Fragment.parent)
        append(message.parentID, to: &bytes)
        bytes.append(contentsOf: Fragment.rest)
        JSONWriter.append(queue, to: &bytes)
        appendTime(now, &bytes)
        bytes.append(contentsOf: Fragment.end)
    }
}
