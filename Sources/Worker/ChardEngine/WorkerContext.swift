import CeleryProtocol
import ChardCompression
import Logging

/// A worker's identity and configuration, which all its components read.
package final class WorkerContext: Sendable {
    package let celery: Celery
    package let configuration: WorkerConfiguration
    package let nodename: String
    package let logger: Logger
    package let accept: AcceptContent
    package let limits: DecodingLimits
    package let audit: RejectionAudit
    let clock: any EngineClock
    let envelopes: Envelopes?
    /// The function that decompresses bodies. It is stored, because creating the closure for each message would
    /// allocate.
    private let decompress: Decompress? = WorkerContext.unpack

    init(celery: Celery, configuration: WorkerConfiguration, nodename: String, logger: Logger) throws {
        self.celery = celery
        clock = celery.clock
        self.configuration = configuration
        self.nodename = nodename
        self.logger = logger
        envelopes = celery.envelopes
        audit = RejectionAudit(celery, nodename: nodename)
        if configuration.signing?.mode == .strict, celery.resultStore == nil, celery.store == nil {
            throw CeleryError.notRunning(
                "signing.mode is strict, which needs Redis to detect replays; set result_backend.url"
            )
        }
        var accept = try AcceptContent(configuration.worker.acceptContent)
        if let python = configuration.python {
            accept.opaqueTypes = python.manifest.contentTypes
            accept.nativeTasks = Set(celery.registry.all.filter { $0.python == nil }.map(\.name))
        }
        self.accept = accept
        limits = DecodingLimits(maxBodyBytes: configuration.worker.maxBodySize)
    }

    /// Decodes a delivery, and opens its signature and encryption if the worker uses them.
    ///
    /// - Parameter isFromBroker: False if a worker has handed the message over, and has checked its destination.
    package func decode(_ delivery: Delivery, isFromBroker: Bool = true) throws(MessageError) -> TaskMessage {
        if let envelopes {
            return try envelopes.decode(
                RawMessage(delivery.frame, in: delivery.batch.bytes),
                deliveryInfo: delivery.info,
                queues: isFromBroker ? [delivery.lane.queue.name, delivery.lane.queue.title] : nil,
                accept: accept,
                limits: limits.exact
            )
        }
        return try TaskMessage.decode(
            properties: delivery.frame.properties,
            body: delivery.frame.body,
            in: delivery.batch.bytes,
            deliveryInfo: delivery.info,
            accept: accept,
            limits: limits.exact,
            decompress: decompress
        )
    }

    /// The priority of the tasks that a message triggers, or nil if it is not inherited.
    func inheritedPriority(of delivery: Delivery) -> UInt8? {
        guard configuration.worker.inheritParentPriority else { return nil }
        return try? BasicProperties(decoding: delivery.batch.bytes, range: delivery.frame.properties).priority
    }

    @Sendable
    private static func unpack(
        _ format: CompressionFormat,
        _ bytes: ArraySlice<UInt8>,
        _ maxBytes: Int
    ) throws -> [UInt8] {
        try Compression.decompress(Compression.Format(named: format.headerValue), bytes, maxBytes: maxBytes)
    }
}

/// A component of a worker, with access to its context.
package protocol WorkerComponent: Sendable {
    var context: WorkerContext { get }
}

extension WorkerComponent {
    package var celery: Celery { context.celery }
    package var configuration: WorkerConfiguration { context.configuration }
    var clock: any EngineClock { context.clock }
    package var nodename: String { context.nodename }
    package var logger: Logger { context.logger }
}
