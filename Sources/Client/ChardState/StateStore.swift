import ChardIO
import ChardRedis
import Logging
import Synchronization

/// The state that all processes share in Redis: sessions, agents, models' weights, metrics, and who watches them.
///
/// One object serves a process. Connections are made when they are needed and made again when they break; calls that wait
/// meanwhile do so for ``StateOptions/timeout`` at most.
package final class StateStore: StateStorage {
    package let url: RedisURL
    package let sessions: StateDocuments
    package let agents: StateDocuments
    package let metrics: Metrics
    private let client: RedisClient
    package let options: StateOptions
    private let bulkClient = Mutex<RedisClient?>(nil)
    private let subscriber = Mutex<RedisSubscriber?>(nil)

    /// - Parameter node: What this process is called among those that count; see ``Metrics``.
    package init(url: RedisURL, options: StateOptions = .init(), node: String, logger: Logger) {
        self.url = url
        var options = options
        options.database = url.database
        let onReady = ReadyHook()
        client = RedisClient(url: url, options: Self.clientOptions(options, hook: onReady))
        self.options = options
        sessions = StateDocuments(kind: .session, client: client, options: options, ttl: options.sessionTTL)
        agents = StateDocuments(kind: .agent, client: client, options: options, ttl: nil)
        metrics = Metrics(node: node, client: client, options: options, logger: logger)
        onReady.set { [weak metrics] in metrics?.redisRestarted() }
    }

    /// Over a connection of their own, made when first asked for: weights are large, and would hold up the small values
    /// behind them.
    package var models: ModelCache {
        let client = bulkClient.withLock { client in
            if let client { return client }
            let new = RedisClient(url: url, options: Self.clientOptions(options, hook: nil))
            client = new
            return new
        }
        return ModelCache(client: client, options: options)
    }

    package func documents(_ kind: StateKind) -> any DocumentStorage { kind == .agent ? agents : sessions }
    package var weights: any WeightStorage { models }
    package var counters: any MetricStorage { metrics }

    /// Whether Redis answers, within 3 s: for health checks.
    package func ping() async throws(RedisError) {
        _ = try await client.send(RedisCommand("PING"), timeout: .seconds(3))
    }

    /// Brings the counts to Redis, as far as it answers, and ends the connections.
    package func close() async {
        try? await metrics.close()
        disconnect()
    }

    /// Ends the connections at once.
    package func disconnect() {
        metrics.stop()
        client.close()
        bulkClient.withLock { $0?.close() }
        subscriber.withLock { $0?.close() }
    }

    /// Follows the changes of one thing, from the moment of return: what is read after that is not older than what the
    /// stream begins with.
    ///
    /// - Parameter name: Of a metric `{service}:{metric_name}`; nil for all of the kind.
    package func watch(_ kind: StateKind, _ name: String?) async throws(StateError) -> StateWatch {
        var channels = [kind.frame.prefix + "*"]
        if let name { channels = [try kind.key(name)] + (kind == .session || kind == .agent ? [kind.bulkChannel] : []) }
        var sources: [(reader: ChangeReader, subscription: RedisSubscription)] = []
        do throws(RedisError) {
            for reader in try await readers(kind, channels[0], isPattern: name == nil, timeout: options.timeout) {
                do throws(RedisError) {
                    for channel in channels {
                        sources.append((reader, try await subscribe(reader.prefix, channel, isPattern: name == nil)))
                    }
                } catch {
                    guard !sources.isEmpty, reader.prefix != options.namespace.prefix, error.serverError?.code == "NOPERM" else { throw error }
                }
            }
        } catch {
            for source in sources { source.subscription.cancel() }
            throw StateError.from(error, key: options.namespace.prefix + channels[0])
        }
        return StateWatch(name: name, sources)
    }

    /// One reader each for the channel's current and former name, as far as the user may subscribe to them.
    func readers(
        _ kind: StateKind,
        _ channel: String,
        isPattern: Bool,
        timeout: Duration
    ) async throws(RedisError) -> [ChangeReader] {
        let (namespace, command) = (options.namespace, isPattern ? "PSUBSCRIBE" : "SUBSCRIBE")
        let current = ChangeReader(kind, prefix: namespace.prefix, database: url.database, mark: nil)
        guard try await namespace.permitsFormer(command, channel, on: client, timeout: timeout) else { return [current] }
        let former = ChangeReader(kind, prefix: namespace.formerPrefix, database: url.database, mark: namespace.mark)
        return try await namespace.permitsCurrent("SUBSCRIBE", channel, on: client, timeout: timeout) ? [current, former] : [former]
    }

    private func subscribe(_ prefix: String, _ channel: String, isPattern: Bool) async throws(RedisError) -> RedisSubscription {
        guard isPattern else { return try await listener().subscribe(prefix + channel, buffering: .max) }
        let literal = Escape.redisPattern(prefix)
        var pattern = literal + channel
        // An ACL permits only the very patterns that it lists, such as `PREFIXsession:*` or `PREFIX*`.
        if !prefix.isEmpty, try await !client.permits("PSUBSCRIBE", pattern, timeout: options.timeout) {
            pattern = literal + "*"
        }
        return try await listener().subscribe(pattern: pattern, buffering: .max)
    }

    private func listener() -> RedisSubscriber {
        subscriber.withLock { subscriber in
            if let subscriber { return subscriber }
            let new = RedisSubscriber(url: url)
            subscriber = new
            return new
        }
    }

    private static func clientOptions(_ options: StateOptions, hook: ReadyHook?) -> RedisClientOptions {
        var client = RedisClientOptions(timeout: options.timeout, onDenial: options.onDenial)
        client.connection.clientName = "chard-state"
        client.connectsOnFirstCall = true
        client.connection.scripts = hook == nil ? ModelCache.scripts : StateScripts.all + MetricScripts.all
        if let hook {
            client.onStateChange = { state in
                if case .ready = state { hook.call() }
            }
        }
        return client
    }
}

/// What is done when a connection is ready; set after the client that it is given to exists.
private final class ReadyHook: Sendable {
    private let body = Mutex<(@Sendable () -> Void)?>(nil)

    func set(_ new: @escaping @Sendable () -> Void) { body.withLock { $0 = new } }

    func call() { body.withLock { $0 }?() }
}
