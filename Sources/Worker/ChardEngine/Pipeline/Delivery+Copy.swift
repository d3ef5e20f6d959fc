import CeleryProtocol
import OrderedCollections
import Synchronization

extension Delivery {
    /// The copy that replaces the message in its own queue, with more headers.
    ///
    /// - Parameters:
    ///   - token: The token from ``MessageTokens``, for a message that has none in its headers.
    ///   - mayExpire: Whether the broker may drop the copy when it expires. Otherwise a worker drops it, and notifies
    ///     the sender.
    package func copy(
        at context: WorkerContext,
        adding headers: CeleryMap = [:],
        token: MessageToken? = nil,
        claim: MessageToken.Claim = .unknown,
        mayExpire: Bool = true
    ) throws -> BrokerMessage {
        var properties = try BasicProperties(decoding: batch.bytes, range: frame.properties).forTheSameQueue
        var headers = headers
        var existingHeaders = properties.headers ?? [:]
        if frame.redelivered { TaskMessage.markAsRedelivered(&existingHeaders) }
        let isFromDelayQueue = frame.origin == .delayQueue
        MessageToken.renew(in: &existingHeaders, orUse: token, claim: isFromDelayQueue ? .notMadeAndUnmarked : claim)
        if !existingHeaders.isEmpty { properties.headers = existingHeaders }

        // A Python task sees its exchange and routing key, and its retries use them.
        if lane.hasPythonTasks, let route = PythonMessage.originalRoute(of: self) {
            headers[PythonMessage.routeHeader] = [.string(route.exchange), .string(route.routingKey)]
        }
        if !headers.isEmpty { properties.headers = (properties.headers ?? [:]).merging(headers) { $1 } }
        if !mayExpire { properties.expiration = nil }

        var copy = BrokerMessage(
            exchange: "",
            routingKey: lane.queue.name,
            properties: try properties.encoded(),
            body: Array(batch.bytes[frame.body])
        )
        // A message from the delay queue has not been checked for a replay. It keeps its signature, so that its copy is
        // checked.
        if !isFromDelayQueue { try context.envelopes?.signing?.renewHeaders(of: &copy, route: (exchange, routingKey)) }
        copy.cause = frame.moveCause
        copy.waitsForRoom = false
        return copy
    }
}

extension TaskRun {
    /// The copy that replaces the message of a run that has not started.
    func copy(
        at context: WorkerContext,
        adding headers: CeleryMap,
        token: MessageToken?,
        mayExpire: Bool
    ) throws -> BrokerMessage {
        let passed = state.withLock(\.passed)
        // An earlier copy may arrive without a mark, so this one must be marked as a repeat.
        let unclaimed: MessageToken.Claim = passed.mayHaveCopy ? .notMadeAndUnmarked : .notMade
        let claim = passed.hasClaimedToken ? .made : unclaimed
        var headers = headers
        if let membership = passed.membership { headers[DebounceGate.header] = membership.headerValue }
        return try delivery.copy(at: context, adding: headers, token: token, claim: claim, mayExpire: mayExpire)
    }
}
