import CeleryProtocol
import ChardAMQP

/// The frames between the worker and a Python child (`python/chard_worker/channel.py`).
///
/// An order is its length, its kind, the job's number, a byte of flags, the length of a JSON text, that text, and a
/// body. A report is its length, its kind, the job's number, and the fields of that kind.
enum PythonFrame {
    enum Order: UInt8 {
        /// Run a task. The JSON is the message's `MessageJSON`.
        case run = 1
        /// Interrupt a task. The flags are an ``Interruption``.
        case interrupt = 2
        /// The reply to a `call`.
        case reply = 3
        /// Work for the helper. The JSON is `[name, arguments, message]`.
        case request = 4
    }

    enum Report: UInt8 {
        case ready = 1
        /// A ``PythonEnd``.
        case end = 2
        /// A running task asks for one of Chard's features, in JSON.
        case call = 3
    }

    enum Interruption: UInt8 {
        /// Raise `SoftTimeLimitExceeded`.
        case softLimit = 1
        /// Raise an exception that the task is not expected to handle.
        case stop = 2
    }

    struct Flags: OptionSet {
        let rawValue: UInt8

        /// The child may leave storing a plain success to the worker.
        static let mayHandOver = Flags(rawValue: 1)
        static let isAcknowledgedLate = Flags(rawValue: 2)
        /// Monitors want the result's text and the task's log lines.
        static let hasEvents = Flags(rawValue: 4)
        static let ignoresResult = Flags(rawValue: 8)
    }

    /// Where the job's number is in an order.
    private static let numberOffset = 5

    static func order(
        _ kind: Order,
        job: UInt32,
        flags: UInt8 = 0,
        body: ArraySlice<UInt8> = [],
        json: (inout [UInt8]) -> Void = { _ in }
    ) -> [UInt8] {
        let header = 14
        var frame: [UInt8] = []
        frame.reserveCapacity(body.count + 1024)
        frame.append(contentsOf: repeatElement(0, count: header))
        json(&frame)
        set(frame.count - header, at: 10, in: &frame)
        frame.append(contentsOf: body)
        set(frame.count - 4, at: 0, in: &frame)
        frame[4] = kind.rawValue
        set(Int(job), at: numberOffset, in: &frame)
        frame[9] = flags
        return frame
    }

    private static func set(_ number: Int, at offset: Int, in frame: inout [UInt8]) {
        for index in 0..<4 { frame[offset + index] = UInt8(truncatingIfNeeded: number >> (24 - 8 * index)) }
    }
}

/// A raw message, as Python gets it.
struct PythonMessage: Sendable {
    let bytes: [UInt8]
    let properties: Range<Int>
    private let bodyRange: Range<Int>
    let info: DeliveryInfo

    init(_ frame: AMQPDelivery, in bytes: [UInt8], _ info: DeliveryInfo) {
        self.bytes = bytes
        properties = frame.properties
        bodyRange = frame.body
        self.info = info
    }

    /// Holds the exchange and routing key of a message that Chard has sent on a detour. Python removes it.
    static let routeHeader = "chard-route"

    /// Nil if the message came through the default exchange, or through one of the delay exchanges.
    static func originalRoute(of delivery: Delivery) -> DeliveryInfo? {
        let info = delivery.info
        let isDetour = info.exchange.hasPrefix("chard.") || info.exchange.hasPrefix("celery_delayed_")
        return info.exchange.isEmpty || isDetour ? nil : info
    }

    init(_ delivery: Delivery) {
        let direct = DeliveryInfo(
            exchange: "",
            routingKey: delivery.lane.queue.name,
            redelivered: delivery.frame.redelivered
        )
        let info = Self.originalRoute(of: delivery) ?? direct
        self.init(delivery.frame, in: delivery.batch.bytes, info)
    }

    var body: ArraySlice<UInt8> { bytes[bodyRange] }

    func writeJSON(into json: inout [UInt8]) { MessageJSON.write(properties: properties, in: bytes, info, into: &json) }
}
