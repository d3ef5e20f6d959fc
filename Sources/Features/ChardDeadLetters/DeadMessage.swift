import CeleryProtocol
import ChardClient
import ChardCompression
import ChardIO
import ChardMonitorModel
import Foundation
import OrderedCollections

/// A message of a dead-letter queue: what it was, and why it is there.
///
/// Chard writes the reason into headers `x-chard-…`; the broker's own dead-lettering writes `x-death`. Whatever can't be
/// read is missing; nothing in the message is trusted.
package struct DeadMessage: Sendable, Redactable {
    /// Tells it apart from the others of its queue, as long as it is not changed.
    package var key: String
    /// The queue of dead letters.
    package var queue: String
    /// Where it comes from, and where it goes when it is requeued.
    package var source: String
    package var taskID: String?
    package var task: String?
    /// Chard's or the broker's word: `unknown-task`, `rejected`, `delivery_limit`, …
    package var reason: String
    /// What was said about it, at most 2 KiB.
    package var error: String?
    /// Of its cause: see `DeadGroup`. It stays the same when secrets are taken out of what was said.
    package private(set) var fingerprint = ""
    package var worker: String?
    /// Seconds since 1970.
    package var time: Double?
    package var retries: Int
    /// How often it was requeued from here.
    package var requeues: Int
    /// As JSON texts; nil when they can't be decoded.
    package var arguments: (args: [CeleryValue], kwargs: CeleryMap)?
    /// Why they can't be.
    package var argumentsProblem: String?
    /// Whether a chain, a callback or a chord follows the task. False if the body cannot be decoded.
    package private(set) var continuesWorkflow = false
    package var properties: BasicProperties?
    /// Flags and values as they came.
    var propertyBytes: [UInt8]
    /// At most `bodyLimit` bytes.
    package var body: [UInt8]
    /// The JSON inside a signed or encrypted body, if it is small enough to be edited.
    package var openedBody: [UInt8]?
    package var size: Int
    var isRedelivered: Bool

    /// Bytes of a body that are kept.
    static let bodyLimit = 1 << 20

    package var isCut: Bool { body.count < size }

    package init(_ batch: DeliveryBatch, _ delivery: BrokerDelivery, queue: String, envelopes: Envelopes? = nil) {
        self.queue = queue
        propertyBytes = Array(batch.bytes[delivery.properties])
        size = delivery.body.count
        body = Array(batch.bytes[delivery.body.prefix(Self.bodyLimit)])
        isRedelivered = delivery.redelivered
        let properties = try? BasicProperties(decoding: propertyBytes)
        self.properties = properties
        let headers = DeadHeaders(properties?.headers ?? [:])
        key = Self.key(properties, propertyBytes, batch.bytes[delivery.body])
        source = headers.source ?? QueueNaming.source(ofDeadLetters: queue)
        reason = headers.reason ?? "unknown"
        error = headers.error
        worker = headers.worker
        time = headers.time
        requeues = headers.requeues
        do {
            let limits = DecodingLimits(maxBodyBytes: 8 << 20, maxDepth: 64, maxInflationRatio: 100)
            let raw = RawMessage(delivery, in: batch.bytes)
            let opened = try envelopes?.open(raw, limits: limits, acceptsUnsigned: true) ?? raw
            if properties?.contentType != ContentType.json.mime, opened.body.count <= DeadEdit.limit,
                opened.decodedProperties?.contentType == ContentType.json.mime
            {
                openedBody = Array(opened.bytes[opened.body])
            }
            let message = try TaskMessage.decode(
                properties: opened.properties,
                body: opened.body,
                in: opened.bytes,
                deliveryInfo: DeliveryInfo(
                    exchange: "",
                    routingKey: source,
                    redelivered: delivery.redelivered
                ),
                accept: Self.accept,
                limits: limits,
                decompress: Self.decompress
            )
            (taskID, task, retries) = (message.id, message.task, message.retries)
            arguments = try message.body.values()
            continuesWorkflow = message.body.continuesWorkflow
        } catch {
            let known = error as? MessageError
            taskID = known?.id ?? headers.text("id") ?? properties?.correlationID
            task = known?.task ?? headers.text("task")
            retries = max(0, headers.integer("retries") ?? 0)
            argumentsProblem = known?.reason ?? "\(error)"
        }
        fingerprint = causeFingerprint
    }

    /// As people may see it: what was said about it may repeat its arguments. Those are left as they are.
    package func redacted(_ redaction: Redaction) -> DeadMessage {
        var shown = self
        let redaction =
            arguments.map { redaction.hidingSecrets(args: .array($0.args), kwargs: .map($0.kwargs), of: task) }
            ?? redaction
        shown.error = redaction.text(error)
        shown.argumentsProblem = redaction.text(argumentsProblem)
        return shown
    }

    /// All that can be read without running anything; pickle can't.
    private static let accept = (try? AcceptContent(["json", "yaml", "msgpack"])) ?? .json

    private static let decompress: Decompress = { format, bytes, limit in
        try Compression.decompress(Compression.Format(named: format.headerValue), bytes, maxBytes: limit)
    }

    /// Over the properties without what the broker counts in them, and the body.
    private static func key(_ properties: BasicProperties?, _ raw: [UInt8], _ body: ArraySlice<UInt8>) -> String {
        let hash = DigestStream()
        if var properties, let headers = properties.headers {
            properties.headers = headers.filter { !["x-delivery-count", "x-acquired-count"].contains($0.key) }
            hash.add((try? properties.encoded()) ?? raw)
        } else {
            hash.add(raw)
        }
        hash.add(body)
        return Digest.hex(hash.end().prefix(10))
    }
}
