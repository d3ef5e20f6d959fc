import CeleryProtocol

/// A message that was fetched from an overflow queue, with what its header says.
struct OverflowMessage {
    var entry: PriorityDispatch.Entry
    /// The line of the message's key.
    var line: FlowLine
    var position: OverflowIndex.Position
    /// The weight of its fairness key.
    var weight: Double?

    /// The value of `ParkedMessage.overflowHeader`.
    static func header(of line: FlowLine, time: Int64) -> CeleryValue { .string("\(time)\t\(line.text)") }
}

extension OverflowMessage {
    /// Nil unless the entry's decoded message was parked in `overflow`.
    init?(_ entry: PriorityDispatch.Entry, from overflow: FlowLine) {
        guard overflow.isOverflow, let message = entry.message,
            message.header(ParkedMessage.lineHeader)?.stringValue == overflow.text,
            let text = message.header(ParkedMessage.overflowHeader)?.stringValue
        else { return nil }
        let parts = text.split(separator: "\t", maxSplits: 1)
        guard parts.count == 2, let time = Int64(parts[0]), let line = FlowLine(String(parts[1])) else { return nil }
        guard line.overflow == overflow else { return nil }
        self.init(entry: entry, line: line, position: OverflowIndex.Position(of: entry, time: time))
    }
}
