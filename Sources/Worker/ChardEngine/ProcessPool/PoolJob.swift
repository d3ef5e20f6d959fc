import CeleryProtocol
import Synchronization

/// A message on its way to a child, as raw as it came.
package struct PoolJob: Sendable {
    package var number: UInt32
    package var queue: String
    /// Those of the run's span; none when it is not traced.
    package var traceHeaders: TraceHeaders
    /// The frame, into which the deliveries of `batch` point.
    package var batch: DeliveryBatch

    /// The frame that hands a run over.
    static func frame(_ run: TaskRun, number: UInt32) -> [UInt8] {
        let delivery = run.delivery
        let bytes = delivery.batch.bytes
        let content = delivery.frame
        var frame = PoolFrameWriter(
            PoolFrame.Order.run.rawValue,
            capacity: content.properties.count + content.body.count + 256
        )
        frame.add(number)
        frame.add(content.redelivered)
        frame.add(delivery.lane.queue.title)
        frame.add(run.state.withLock { $0.span }.map { TraceHeaders($0.context).lines } ?? "")
        frame.add(bytes[content.exchange])
        frame.add(bytes[content.routingKey])
        frame.add(bytes[content.properties])
        frame.add(bytes[content.body])
        return frame.bytes
    }

    /// Reads a frame; nil when it is none.
    package init?(_ bytes: [UInt8]) {
        var frame = PoolFrameReader(bytes)
        guard frame.byte() == PoolFrame.Order.run.rawValue, let number = frame.uint32(),
            let redelivered = frame.flag(), let queue = frame.text(), let trace = frame.text(),
            let exchange = frame.range(),
            let routingKey = frame.range(), let properties = frame.range(), let body = frame.range()
        else { return nil }
        self.number = number
        self.queue = queue
        traceHeaders = TraceHeaders(lines: trace)
        batch = .single(
            bytes: bytes,
            redelivered: redelivered,
            exchange: exchange,
            routingKey: routingKey,
            properties: properties,
            body: body
        )
    }
}
