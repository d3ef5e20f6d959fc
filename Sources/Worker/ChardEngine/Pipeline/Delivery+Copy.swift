import CeleryProtocol
import OrderedCollections
import Synchronization

extension Delivery {
    /// The copy that replaces the message in its own queue, with more headers.
    ///
    /// - Parameters:
    ///   - token: From ``MessageTokens``, for a message that has none in its headers.
    ///   - mayExpire: Whether the broker may drop it when it expires. Otherwise a worker does, and notifies the sender.
    package func copy(
        at context: WorkerContext,
        adding headers: CeleryMap = [:],
        token: MessageToken? = nil,
        claim: MessageToken.Claim = .unknown,
        mayExpire: Bool = true
    ) throws -> BrokerMessage {
        var properties = try BasicProperties(decoding: batch.bytes, range: frame.properties).forTheSameQueue
        var headers = headers
        var own = properties.headers ?? [:]
        if frame.redelivered { TaskMessage.markAsRedelivered(&own) }
        let isFromDelayQueue = frame.origin == .delayQueue
        MessageToken.renew(in: &own, orUse: token, claim: isFromDelayQueue ? .notMadeAndUnmarked : claim)
        if !own.isEmpty { properties.headers = own }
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
        // That one has not been checked for a replay, so its copy still has to be.
        if !isFromDelayQueue { try context.envelopes?.signing?.renewHeaders(of: &copy, route: (exchange, routingKey)) }
        copy.cause = frame.moveCause
        return copy
    }
}

extension TaskRun {
    /// The copy of a message that has not started.
    func copy(
        at context: WorkerContext,
        adding headers: CeleryMap,
        token: MessageToken?,
        mayExpire: Bool
    ) throws -> BrokerMessage {
        let claim: MessageToken.Claim = state.withLock(\.passed.hasClaimedToken) ? .made : .notMade
        return try delivery.copy(at: context, adding: headers, token: token, claim: claim, mayExpire: mayExpire)
    }
}
