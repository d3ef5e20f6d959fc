import CeleryProtocol
import OrderedCollections

/// A call for which the Python app builds the message. It has only the options that the sender has chosen.
package struct AppCall: Sendable {
    private let task: String
    private let args: [CeleryValue]
    private let kwargs: CeleryMap
    private let headers: CeleryMap
    /// The options for `apply_async`, without the queue and the headers.
    private var options: CeleryMap
    /// The queue according to Chard's settings. Nil if the options name an exchange.
    private let queue: String?
    /// Whether the sender or a partition has chosen the queue, as opposed to a route.
    private let isQueueChosen: Bool
    /// Whether the app may decline to send the task.
    private let mayBeRefused: Bool
    /// Whether the message keeps its TTL. Without one, the broker keeps an expired message, and a worker stores
    /// REVOKED.
    package var keepsTTL = true
    /// Whether a chosen queue of the app is passed to `apply_async`, where the exchange of the task's route still wins.
    package var passesQueueToApp = false

    /// - Parameters:
    ///   - headers: The headers to use instead of those in the call's options.
    ///   - queue: The queue according to Chard's settings.
    package init(_ call: TaskCall, id: String, headers: CeleryMap, queue: String) {
        let given = call.options
        task = call.name
        args = call.args
        kwargs = call.kwargs
        self.headers = headers
        self.queue = queue
        isQueueChosen = given.queue != nil || given.appRole == .buildsForKnownQueue
        mayBeRefused = given.appRole == .decides

        options = ["task_id": .string(id)]
        options["countdown"] = given.eta == nil ? given.countdown.map { .double($0.secondsValue) } : nil
        options["eta"] = given.eta.map { .string($0.iso) }
        options["expires"] = given.expires.map { .double($0.secondsValue) }
        options["priority"] = given.hasPriority ? .int(Int(given.priority)) : nil
        options["serializer"] = given.hasSerializer ? given.serializer.serializer.map(CeleryValue.string) : nil
        options["soft_time_limit"] = given.softTimeLimit.map { .double($0.secondsValue) }
        options["time_limit"] = given.hardTimeLimit.map { .double($0.secondsValue) }
        options["ignore_result"] = given.ignoreResult.map(CeleryValue.bool)
        options["shadow"] = given.shadow.map(CeleryValue.string)
        options["root_id"] = given.rootID.map(CeleryValue.string)
        options["parent_id"] = given.parentID.map(CeleryValue.string)
    }

    /// - Parameter draft: The message that Chard would send for the signature.
    init(_ signature: Signature, _ draft: TaskMessage.Draft, queue: String?, parentPriority: UInt8?) {
        task = signature.task
        args = signature.args
        kwargs = signature.kwargs
        headers = draft.customHeaders
        options = signature.options.filter { !$0.value.isNull }
        self.queue = queue
        isQueueChosen = options["queue"] != nil
        mayBeRefused = false

        for name in ["queue", "headers", "countdown"] { options[name] = nil }
        options["task_id"] = .string(draft.id)
        options["reply_to"] = .string(draft.replyTo)
        options["eta"] = draft.eta.map { .string($0.iso) }
        options["expires"] = draft.expires.map { .string($0.iso) }
        options["priority"] = options["priority"] ?? parentPriority.map { .int(Int($0)) }
    }

    /// The queue that overrides the app's routes, because the sender, a partition or a route in queues.yaml chose it.
    ///
    /// - Parameter routes: The app's own queues and routes.
    func ownQueue(over routes: QueueCatalogue) -> String? {
        guard let queue else { return nil }
        if isQueueChosen { return passesQueueToApp && routes[queue] != nil ? nil : queue }
        return queue == routes.queue(forTask: task).name ? nil : queue
    }

    /// The arguments of `Builder.build` in `chard_worker/_gateway/sending.py`.
    func request(_ routes: QueueCatalogue) -> CeleryValue {
        let overridingQueue = ownQueue(over: routes)
        var options = options
        if isQueueChosen, overridingQueue == nil { options["queue"] = queue.map(CeleryValue.string) }
        // The arguments are passed as JSON text, so that kombu's decoder restores the typed values.
        let call = JSONWriter.bytes([.array(args), .map(kwargs), .map(headers)])
        return [
            "task": .string(task),
            "call": .string(String(decoding: call, as: UTF8.self)),
            "options": .map(options),
            "own_queue": overridingQueue.map(CeleryValue.string) ?? .null,
            "insists": .bool(!mayBeRefused),
        ]
    }
}

extension TaskMessage.Draft {
    /// The sender's headers together with the trace headers.
    var customHeaders: CeleryMap {
        var all = headers
        for (name, value) in traceHeaders { all[name] = .string(value) }
        return all
    }
}
