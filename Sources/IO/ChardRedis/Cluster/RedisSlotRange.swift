import ChardIO

/// Slots that one node has, as `CLUSTER SLOTS` tells them.
struct RedisSlotRange: Hashable {
    var slots: ClosedRange<Int>
    var node: ServerAddress

    /// All ranges; nil if the answer is no such list.
    ///
    /// - Parameter node: Who answered; an entry that names no host means that host.
    static func list(_ answer: RedisValue, from node: ServerAddress) -> [RedisSlotRange]? {
        guard let entries = answer.array else { return nil }
        return entries.compactMap { entry in
            guard let fields = entry.array, fields.count >= 3, let first = fields[0].integer,
                let last = fields[1].integer, 0 <= first, first <= last, last < RedisSlot.count,
                let owner = fields[2].array, owner.count >= 2, let port = owner[1].integer
            else { return nil }
            let host = owner[0].text ?? ""
            return RedisSlotRange(
                slots: first...last,
                node: ServerAddress(host.isEmpty || host == "?" ? node.host : host, port)
            )
        }
    }
}
