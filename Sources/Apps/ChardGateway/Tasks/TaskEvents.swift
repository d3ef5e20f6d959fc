import CeleryWorker

/// Turns the states of a task into server-sent events.
///
/// Workers store only the latest state, with all text generated so far. An event's ID is therefore the length and a hash of
/// the text that the client has, and any replica can resume from it.
struct TaskEvents {
    struct Event: Equatable {
        var name: String
        var data: CeleryValue
        var id: String
    }

    /// The ID of the last event of every stream.
    static let endID = "end"

    /// The number of bytes of generated text that the client has.
    private var length = 0
    /// The hash of those bytes.
    private var hash = Self.hash([])
    /// The state in the last `state` event.
    private var state: TaskState?
    /// The value of the last `progress` event.
    private var progress: CeleryValue?

    /// - Parameter id: The client's `Last-Event-ID`. An invalid ID starts the stream from the beginning.
    init(after id: String?) {
        guard let parts = id?.split(separator: "-"), parts.count == 2, let length = Int(parts[0]), length >= 0,
            let hash = UInt64(parts[1], radix: 16)
        else { return }
        self.length = length
        self.hash = hash
    }

    private var eventID: String { "\(length)-\(String(hash, radix: 16))" }

    /// Returns the events that bring the client up to date with this view of the task, and counts them as sent.
    mutating func advance(to view: TaskView) -> [Event] {
        var events: [Event] = []
        let text = generatedText(of: view)
        let current = view.meta?.status ?? .pending
        if !view.hasEnded, current != state {
            var task = view.resource.mapValue ?? [:]
            task["progress"] = nil
            events.append(Event(name: "state", data: .map(task), id: eventID))
            state = current
        }

        if let text {
            events += advance(toText: Array(text.utf8))
        } else if let new = view.progress, new != progress {
            events.append(Event(name: "progress", data: new, id: eventID))
            progress = new
        }

        if view.hasEnded { events.append(Event(name: "end", data: view.resource, id: Self.endID)) }
        return events
    }

    /// Whether the text starts with the text that the client has.
    private func continues(_ text: [UInt8]) -> Bool { text.count >= length && Self.hash(text[..<length]) == hash }

    /// Returns a `token` event with the new part of the text, after a `reset` event if the generation has restarted.
    private mutating func advance(toText text: [UInt8]) -> [Event] {
        var events: [Event] = []
        if !continues(text) {
            length = 0
            hash = Self.hash([])
            events.append(Event(name: "reset", data: [:], id: eventID))
        }
        guard text.count > length else { return events }
        let new = String(decoding: text[length...], as: UTF8.self)
        length = text.count
        hash = Self.hash(text[...])
        return events + [Event(name: "token", data: ["text": .string(new)], id: eventID)]
    }

    /// All text that the task has generated so far, or nil if the task is not a generation.
    ///
    /// Progress with `text` and `tokens` is a generation. Its last tokens, or all if it was cached, are only in the
    /// result.
    private func generatedText(of view: TaskView) -> String? {
        if let progress = view.progress { return progress["tokens"] == nil ? nil : progress["text"]?.stringValue }
        guard let meta = view.meta, meta.status == .success else { return nil }
        let isGeneration = length > 0 || meta.result["tokens"] != nil
        guard isGeneration else { return nil }

        // A string that does not continue the text is an ordinary result.
        if let text = meta.result.stringValue { return continues(Array(text.utf8)) ? text : nil }
        return (meta.result["text"] ?? meta.result["message"]?["content"])?.stringValue
    }

    /// The 64-bit FNV-1a hash. It only has to detect that a generation has restarted.
    private static func hash(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        let offsetBasis: UInt64 = 0xCBF2_9CE4_8422_2325
        let prime: UInt64 = 0x100_0000_01B3
        return bytes.reduce(offsetBasis) { hash, byte in (hash ^ UInt64(byte)) &* prime }
    }
}
