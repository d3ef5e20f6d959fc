import CeleryProtocol
import ChardIO
import ChardRedis

/// The identity under which a connection holds messages. Others return its messages when it is no longer renewed.
struct RedisLease {
    /// What a lease can own besides messages. `dropping.lua` knows how to release each.
    enum Property: Hashable {
        case consumer(queue: String)
        /// A queue that is deleted with the lease.
        case queue(String)
        case binding(exchange: String, member: String)
        case name(String)

        var entry: String {
            switch self {
            case .consumer(let queue): "consumer:" + queue
            case .queue(let name): "queue:" + name
            case .binding(let exchange, let member): "binding:\(exchange)\0\(member)"
            case .name(let name): "name:" + name
            }
        }
    }

    let number: UInt64
    let id: String
    /// A *receipt* is the field of a held message in `unacked`: this prefix and a serial number.
    let receiptPrefix: [UInt8]
    private var nextSerial = 1

    init(number: UInt64 = RandomWords.pair().0) {
        self.number = number
        id = String(number, radix: 36)
        receiptPrefix = Array("chard:\(id):".utf8)
    }

    /// Returns the first of these serial numbers. None is used twice, even if a reply was lost.
    mutating func reserve(_ count: Int) -> Int {
        defer { nextSerial += count }
        return nextSerial
    }

    func receipt(_ serial: Int) -> BrokerDelivery.Receipt { .init(lease: number, serial: serial) }

    func serial(ofReceipt receipt: [UInt8]) -> Int? {
        Int(String(decoding: receipt.dropFirst(receiptPrefix.count), as: UTF8.self))
    }

    /// What follows a message in its record. The empty exchange makes Celery restore it to this queue alone.
    static func recordEnd(for queue: String) -> [UInt8] {
        Array(#","","#.utf8) + JSONWriter.bytes(.string(queue)) + [UInt8(ascii: "]")]
    }
}
