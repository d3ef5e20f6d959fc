public import CeleryProtocol
import ChardCrypto
import ChardIO
import ChardRedis
import Foundation
public import Logging
import OrderedCollections
import Synchronization

/// An application's way to Celery: the tasks it knows, and the broker and result backend it uses.
///
/// One object serves a whole process: it sends tasks, reads results, and runs a worker. Connections are made when they
/// are first needed.
public final class Celery: Sendable {
    public let configuration: WorkerConfiguration
    public let logger: Logger
    /// The level of `logger`, unless the program brought a logger of its own.
    package let logLevel: LogLevelSwitch
    /// Whether the program has brought that logger.
    package let hasOwnLogger: Bool
    package let directory = TaskDirectory()
    let directTasks = DirectTasks()
    package let attachments = Attachments()
    package let processID = ProcessInfo.processInfo.processIdentifier
    /// The result backend; nil when none is configured.
    package let results: RedisResults?
    /// Chard's store, if that is the broker. Use ``store``.
    let brokerStore: RedisResults?
    /// The permissions that the broker's user lacks for that store; nil until the broker has been asked.
    let storeDenials = Mutex<[String]?>(nil)
    /// Replace the configured servers, if set.
    package let stores: Stores?
    /// What keeps this process from working, for its health and its log.
    package let troubles: FailureTracker
    /// The commands that Redis has denied, including those whose callers continue without them.
    package let denials: DeniedCommands
    package let onDenial: RedisDenialHandler
    /// Nil unless messages are signed or encrypted.
    package let envelopes: Envelopes?
    package let middleware = MiddlewareList()
    package let broker: any Broker
    private let publisherBox = Mutex<(any BrokerClient)?>(nil)
    private let mailboxBox = Mutex<ControlMailbox?>(nil)
    let origin: String
    let hasDeclaredEvents = Atomic<Bool>(false)
    package let replyTo = TaskID.make()

    /// - Throws: `ConfigurationError` with every problem of `queues.yaml` and the environment.
    public convenience init(logger: Logger? = nil) throws {
        self.init(configuration: try WorkerConfiguration.load(), logger: logger)
    }

    public convenience init(configuration: WorkerConfiguration, logger: Logger? = nil) {
        self.init(configuration: configuration, logger: logger, stores: nil)
    }

    package init(configuration: WorkerConfiguration, logger: Logger?, stores: Stores?) {
        self.stores = stores
        broker = stores?.broker ?? configuration.makeBroker()
        envelopes = Envelopes(configuration)
        self.configuration = configuration
        logLevel = LogLevelSwitch(configuration.worker.logLevel)
        self.logger = logger ?? CeleryLogHandler.logger(logLevel, configuration.worker.logFormat)
        hasOwnLogger = logger != nil
        troubles = FailureTracker(logger: self.logger)
        denials = DeniedCommands(logger: self.logger)
        onDenial = { [denials] in denials.record($0) }
        let url = stores == nil ? configuration.resultBackend.url : nil
        results = url.map { [onDenial] url in
            RedisResults(configuration.resultBackend, url: url, keys: configuration.encryption.keys, onDenial: onDenial)
        }
        let storeURL = stores == nil && configuration.isStoreInBroker ? configuration.store.url : nil
        brokerStore = storeURL.map { [onDenial] url in
            RedisResults(
                configuration.store,
                url: url,
                keys: configuration.encryption.keys,
                holdsResults: false,
                onDenial: onDenial
            )
        }
        configuration.encryption.ring?.onProblem { [logger = self.logger] in logger.error("\($0)") }
        origin = "gen\(processID)@\(Hostname.full)"
    }

    // MARK: Sending

    /// Microseconds since 1970. In tests the time stands still, so that a countdown can be told from its message.
    var now: Int64 { clock.wallTime }

    /// Sends a task; returns when the broker has confirmed it.
    ///
    /// - Throws: `AMQPError` when the message was not accepted: unroutable, blocked, timed out, refused.
    @discardableResult
    public func send<T: CeleryTask>(
        _ task: T,
        _ options: SendOptions = SendOptions()
    ) async throws
        -> AsyncResult<T.Output>
    {
        try await send([task], options)[0]
    }

    /// Sends several tasks; returns when the broker has confirmed all of them.
    @discardableResult
    public func send<T: CeleryTask>(
        _ tasks: [T],
        _ options: SendOptions = SendOptions()
    ) async throws
        -> [AsyncResult<T.Output>]
    {
        var options = options
        if options.agentID == nil { options.queue = options.queue ?? T.options.queue }
        options.ignoreResult = options.ignoreResult ?? T.options.ignoreResult ?? false
        let drafts = try tasks.map { task in
            let (args, kwargs) = try task.messageArguments()
            return draft(T.name, args: args, kwargs: kwargs, options)
        }
        return try await send(drafts, task: T.name, options).map { AsyncResult(id: $0, results: resultStore) }
    }

    /// Sends a task by its name, as Celery's `send_task` does. With `-A`, a Python task's own options apply.
    @discardableResult
    public func send(
        _ name: String,
        args: [CeleryValue] = [],
        kwargs: CeleryMap = [:],
        _ options: SendOptions = SendOptions()
    ) async throws -> AsyncResult<CeleryValue> {
        let id = try await send([TaskCall(name, args: args, kwargs: kwargs, options)])[0]
        return AsyncResult(id: id, results: resultStore)
    }

    /// The result of a task that was sent earlier or elsewhere.
    public func result(_ id: String) -> AsyncResult<CeleryValue> { AsyncResult(id: id, results: resultStore) }

    /// The bytes that are stored as the result of a task; 0 for nothing.
    package func resultSize(_ id: String) async throws -> Int { try await results?.size(of: id) ?? 0 }

    /// Waits for the end of a task, as `AsyncResult.ended` does.
    ///
    /// - Throws: `ResultTooLarge` when what it stored has more bytes; then it is not parsed.
    package func ended(_ id: String, timeout: Duration, maxBytes: Int) async throws -> ResultMeta {
        guard let results else { throw CeleryError.noResultBackend(id) }
        return try await results.ended(id, timeout: timeout, maxBytes: maxBytes)
    }

    /// Closes the connections. What is still being sent fails.
    public func close() {
        publisherBox.withLock { box in
            box?.stop()
            box = nil
        }
        mailboxBox.withLock { box in
            box?.stop()
            box = nil
        }
        results?.close()
        brokerStore?.close()
        disconnectState()
    }

    func draft(
        _ name: String,
        args: [CeleryValue],
        kwargs: CeleryMap,
        _ options: SendOptions
    ) -> TaskMessage.Draft {
        let now = now
        let id = options.id ?? TaskID.make()
        var draft = TaskMessage.Draft(id: id, task: name, args: args, kwargs: kwargs, origin: origin)
        draft.eta = options.eta ?? options.countdown.map { Timestamp(microsecondsSince1970: now).advanced(by: $0) }
        draft.expires = options.expires.map { Timestamp(microsecondsSince1970: now).advanced(by: $0) }
        draft.softTimeLimit = options.softTimeLimit?.secondsValue
        draft.hardTimeLimit = options.hardTimeLimit?.secondsValue
        draft.rootID = options.rootID
        draft.parentID = options.parentID
        draft.ignoreResult = options.ignoreResult
        draft.headers = options.headers
        if let agent = options.agentID, let partitions = configuration.catalogue.partitions {
            draft.headers[partitions.agentKey] = .string(agent)
        }
        if let session = options.sessionID { draft.headers[StateSettings.sessionKey] = .string(session) }
        draft.contentType = options.serializer
        draft.shadow = options.shadow
        draft.priority = options.priority
        draft.replyTo = replyTo
        return draft
    }

    private func send(_ drafts: [TaskMessage.Draft], task: String, _ options: SendOptions) async throws -> [String] {
        let queues = try drafts.map { try queue(for: $0, task: task, options) }
        return try await send(drafts, to: queues, timeout: options.confirmTimeout)
    }

    /// - Parameter forApp: By task ID, the options of the tasks whose messages the Python app builds.
    func send(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        forApp: [String: SendOptions] = [:],
        timeout: Duration?
    ) async throws -> [String] {
        guard let chain = middleware.chain else { return try await sendPrepared(drafts, to: queues, forApp, timeout) }
        return try await chain.send(drafts, to: queues) { try await self.sendPrepared($0, to: queues, forApp, timeout) }
    }

    private func sendPrepared(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        _ forApp: [String: SendOptions],
        _ timeout: Duration?
    ) async throws -> [String] {
        func send(_ drafts: [TaskMessage.Draft], to queues: [String]) async throws {
            guard !forApp.isEmpty else { return try await sendAll(drafts, to: queues, timeout: timeout) }
            try await sendWithApp(drafts, to: queues, given: forApp, timeout: timeout)
        }
        guard hasUniqueTasks else {
            try await send(drafts, to: queues)
            return drafts.map(\.id)
        }
        return try await sendUnique(drafts, to: queues) { try await send($0, to: $1) }
    }

    private func sendAll(_ drafts: [TaskMessage.Draft], to queues: [String], timeout: Duration?) async throws {
        try await SendSpans.during { spans in
            func message(_ index: Int) throws -> BrokerMessage {
                let now = Timestamp(microsecondsSince1970: now)
                // Nothing is added to it then, so that it need not be copied.
                guard let spans else {
                    return BrokerMessage(try publication(of: drafts[index], routingKey: queues[index], now: now))
                }
                var draft = drafts[index]
                spans.begin(&draft, routingKey: queues[index])
                return BrokerMessage(try publication(of: draft, routingKey: queues[index], now: now))
            }
            // When one is wrong none is to be sent.
            let together = drafts.allSatisfy(\.isSound) ? ChunkedPublisher.part : max(1, drafts.count)
            var publishing = ChunkedPublisher(by: self, timeout: timeout)
            for start in stride(from: 0, to: drafts.count, by: together) {
                try await publishing.add(try (start..<min(start + together, drafts.count)).map(message))
            }
            try await publishing.finish()
        }
        await announce(drafts, queues: queues)
    }

    func queue(
        for draft: TaskMessage.Draft,
        task: String,
        _ options: SendOptions
    ) throws(CeleryError) -> String {
        try configuration.catalogue.destination(
            ofTask: task,
            queue: options.queue,
            agent: options.agentID,
            session: options.sessionID,
            headers: draft.headers,
            kwargs: draft.arguments.keywords
        )
    }

    // MARK: Publishing

    /// Publishes through the default exchange; a queue that is not there is declared as Celery would, once.
    package func publish(_ messages: [BrokerMessage], timeout: Duration? = nil) async throws(BrokerError) {
        var publishing = ChunkedPublisher(by: self, timeout: timeout)
        try await publishing.add(messages)
        try await publishing.finish()
    }

    /// Makes a queue as its settings say, unless it is there.
    package func declare(_ name: String) async throws(BrokerError) {
        let queue = configuration.catalogue.queue(named: name)
        let isDead = name.hasSuffix(".dead")
        try await publisher.perform { (queues) throws(BrokerError) in
            if isDead { try queues.declare(name, like: nil) } else { try queues.declare(queue) }
        }
    }

    // MARK: Health

    /// Asks the broker for an answer and measures how long it takes.
    package func checkBroker() async throws -> Duration {
        let clock = ContinuousClock()
        return try await clock.measure {
            try await publisher.perform(timeout: .seconds(5)) { (queues) throws(BrokerError) in try queues.ping() }
        }
    }

    /// Asks the result backend for an answer and measures how long it takes; nil when none is configured.
    package func checkResultBackend() async throws -> Duration? {
        guard let results else { return nil }
        let clock = ContinuousClock()
        return try await clock.measure { _ = try await results.client.send(RedisCommand("PING"), timeout: .seconds(5)) }
    }

    /// The result backend's connection, for those who look at its Redis; nil when none is configured.
    package var resultClient: RedisClient? { results?.client }

    var mailbox: ControlMailbox {
        mailboxBox.withLock { box in
            if let box { return box }
            let new = ControlMailbox(broker, configuration, logger: logger)
            box = new
            return new
        }
    }

    package var publisher: any BrokerClient {
        publisherBox.withLock { box in
            if let box { return box }
            let new = broker.client(name: "chard publisher", logger: logger)
            new.onBlocking { [alarm = brokerAlarm] in alarm.setActive($0) }
            box = new
            return new
        }
    }
}

extension Celery {
    /// How the worker of this application is called, e.g. `celery@host`.
    package var nodename: String { Hostname.nodename(configuration.worker.hostname) }
}
