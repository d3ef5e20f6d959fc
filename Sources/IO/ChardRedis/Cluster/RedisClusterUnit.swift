/// What of a batch goes to one node as it is: a command, or all from MULTI to EXEC.
struct RedisClusterUnit {
    /// Its place in the batch.
    var bytes: Range<Int>
    /// The places of its replies among the batch's.
    var replies: Range<Int>
    /// Nil: any node can answer.
    var slot: Int?

    /// Takes a batch apart.
    static func all(in batch: [UInt8]) -> [RedisClusterUnit] {
        var units: [RedisClusterUnit] = []
        var reader = CommandReader(bytes: batch)
        var transaction: RedisClusterUnit?
        var replies = 0
        while let command = reader.next() {
            var unit = RedisClusterUnit(bytes: command.bytes, replies: replies..<(replies + 1), slot: command.slot)
            replies += 1
            if let begun = transaction {
                unit.bytes = begun.bytes.lowerBound..<unit.bytes.upperBound
                unit.replies = begun.replies.lowerBound..<unit.replies.upperBound
                unit.slot = begun.slot ?? unit.slot
            }
            switch command.kind {
            case .multi: transaction = unit
            case .exec: transaction = nil
            case .other: if transaction != nil { transaction = unit }
            }
            if transaction == nil { units.append(unit) }
        }
        if let transaction { units.append(transaction) }
        return units
    }
}

/// Reads commands in RESP where they stand, without copying them. They are whole: `RESPWriter` wrote them.
private struct CommandReader {
    enum Kind {
        case multi, exec, other
    }

    struct Command {
        var bytes: Range<Int>
        var kind: Kind
        var slot: Int?
    }

    let bytes: [UInt8]
    private var position = 0

    init(bytes: [UInt8]) { self.bytes = bytes }

    mutating func next() -> Command? {
        guard position < bytes.count else { return nil }
        let start = position
        let end = number() - 1
        let name = String(decoding: bytes[argument()], as: UTF8.self)
        var arguments = 0
        var key: Range<Int>?
        if name == "EVALSHA" || name == "EVAL" {
            // The script, and how many keys follow.
            _ = argument()
            arguments = 2
            if !bytes[argument()].elementsEqual("0".utf8) {
                key = argument()
                arguments = 3
            }
        } else if end >= 1, !RedisCommand.keyless.contains(name) {
            key = argument()
            arguments = 1
        }
        for _ in arguments..<end { _ = argument() }
        return Command(
            bytes: start..<position,
            kind: name == "MULTI" ? .multi : name == "EXEC" ? .exec : .other,
            slot: key.map { RedisSlot.of(bytes, $0) }
        )
    }

    /// The number in `*3\r\n` or `$12\r\n`.
    private mutating func number() -> Int {
        var number = 0
        position += 1
        while bytes[position] != 13 {
            number = number * 10 + Int(bytes[position] &- 48)
            position += 1
        }
        position += 2
        return number
    }

    private mutating func argument() -> Range<Int> {
        let count = number()
        defer { position += count + 2 }
        return position..<(position + count)
    }
}
