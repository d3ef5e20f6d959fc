/// Calls that have been sent, by the token that each got. Most are answered in their order.
struct RedisSentCalls {
    private var calls: [RedisCall?] = []
    private var head = 0
    /// The token of the first place in `calls`.
    private var first: UInt64 = 0

    private(set) var count = 0
    var isEmpty: Bool { count == 0 }
    var all: some Sequence<RedisCall> { calls[head...].lazy.compactMap { $0 } }

    mutating func append(_ call: RedisCall) -> UInt64 {
        calls.append(call)
        count += 1
        return first + UInt64(calls.count - 1)
    }

    mutating func remove(_ token: UInt64) -> RedisCall? {
        let index = Int(truncatingIfNeeded: token &- first)
        guard calls.indices.contains(index), let call = calls[index] else { return nil }
        calls[index] = nil
        count -= 1
        while head < calls.count, calls[head] == nil { head += 1 }
        if head == calls.count {
            forget(keepingCapacity: head <= 4_096)
        } else if head >= 256, head * 2 >= calls.count {
            calls.removeFirst(head)
            first += UInt64(head)
            head = 0
        }
        return call
    }

    private mutating func forget(keepingCapacity: Bool) {
        first += UInt64(calls.count)
        calls.removeAll(keepingCapacity: keepingCapacity)
        head = 0
    }
}
