import CeleryProtocol

/// AMQP field tables and basic properties: Chard can write whatever it has read, as it does to delay a message.
enum AMQPTarget {
    static func run(_ bytes: [UInt8]) {
        if let table = try? AMQPTable.decode(bytes, range: bytes.indices) {
            _ = JSONWriter.bytes(.map(table))
            var written: [UInt8] = []
            try! AMQPTable.encode(table, into: &written)
            _ = try! AMQPTable.decode(written, range: 4..<written.count)
        }
        if let properties = try? BasicProperties(decoding: bytes) {
            _ = try! BasicProperties(decoding: properties.encoded())
        }
    }
}
