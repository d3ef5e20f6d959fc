import ChardAIClients
import ChardRedis
import Logging
import Synchronization

/// Answers prompts, conversations and texts to embed by way of several model servers.
///
/// A request is looked up in the cache, joins an equal one that is under way, or goes to the least busy instance that has
/// its model and is available; when that instance fails before the answer is whole, the request moves on to the next.
/// It throws `InferenceError`, `ServerOutage` when the caller should wait, or `CancellationError` when its task is
/// cancelled. It connects to nothing before the first request, and lives until `close()`.
package final class InferenceService: Sendable {
    package typealias Listener = @Sendable (InferenceProgress) -> Void
    /// Gets a problem of the model servers, with its effect on tasks. It is called repeatedly while the problem lasts.
    package typealias ProblemHandler = @Sendable (_ effect: String, any Error) -> Void

    package let configuration: InferenceConfiguration
    let logger: Logger
    let onProblem: ProblemHandler
    private let redisURL: RedisURL?
    private let parts = Mutex<Parts?>(nil)
    private let counts = Mutex(InferenceMetrics())
    private let onCount: @Sendable (InferenceCount, Int) -> Void

    /// What there is from the first request on.
    struct Parts: Sendable {
        var pool: InstancePool
        var cache: ResponseCache
        var completions = SingleFlight<KeptCompletion, InferenceProgress>()
        var vectors = SingleFlight<EmbeddingBatcher.Vector, Never>()
        var redis: RedisClient?
        var watch: Task<Void, Never>
    }

    /// Those of the settings, or those that were found since.
    private let instancesInUse: Mutex<[ModelInstance]>
    private let onDenial: RedisDenialHandler?
    /// The instances and options that the log has a warning about.
    let warnedOptions = Mutex<Set<String>>([])
    /// The keys of the models that instances had before Consul stopped listing them.
    let formerModels = Mutex<Set<String>>([])
    private let batchers = Mutex<[String: EmbeddingBatcher]>([:])

    /// - Parameters:
    ///   - redis: Where answers are shared with other workers; nil: nowhere.
    ///   - onCount: Told all that is counted; must not block.
    package init(
        _ configuration: InferenceConfiguration,
        redis: RedisURL?,
        logger: Logger,
        onDenial: RedisDenialHandler? = nil,
        onProblem: @escaping ProblemHandler = { _, _ in },
        onCount: @escaping @Sendable (InferenceCount, Int) -> Void = { _, _ in }
    ) {
        self.onCount = onCount
        self.onProblem = onProblem
        self.onDenial = onDenial
        self.configuration = configuration
        instancesInUse = Mutex(configuration.instances)
        self.logger = logger
        redisURL = redis
    }

    deinit { close() }

    package var metrics: InferenceMetrics { counts.withLock { $0 } }

    /// Ends the checks and the connection to Redis; a later request starts them again.
    package func close() {
        let parts = parts.withLock { parts in
            defer { parts = nil }
            return parts
        }
        parts?.watch.cancel()
        parts?.redis?.close()
    }

    func count(_ what: InferenceCount, _ amount: Int = 1) {
        guard amount > 0 else { return }
        counts.withLock { $0.add(amount, to: what) }
        onCount(what, amount)
    }

    func api(at address: String) -> ModelInstance.API? {
        instancesInUse.withLock { $0.first { $0.address == address }?.api }
    }

    func started() throws -> Parts {
        guard configuration.isDiscovered || instancesInUse.withLock({ !$0.isEmpty }) else {
            throw InferenceError.noInstances
        }
        return parts.withLock { parts in
            if let parts { return parts }
            let made = makeParts()
            parts = made
            return made
        }
    }

    func batcher(_ model: String) -> EmbeddingBatcher {
        batchers.withLock { batchers in
            if let batcher = batchers[model] { return batcher }
            let batcher = EmbeddingBatcher(configuration.batch) { [weak self] texts in
                guard let self else { throw CancellationError() }
                return try await self.embedNow(texts, model: model)
            }
            batchers[model] = batcher
            return batcher
        }
    }

    /// Uses these instances from now on; requests that are under way go on where they are.
    package func use(_ instances: [ModelInstance]) {
        let isNews = instancesInUse.withLock { inUse in
            defer { inUse = instances }
            return inUse != instances
        }
        guard isNews else { return }
        parts.withLock { parts in
            guard let old = parts else { return }
            let departed = old.pool.members.filter { member in !instances.contains { $0.address == member.address } }
            formerModels.withLock { $0.formUnion(departed.flatMap(\.list.names).map(ModelName.key)) }
            old.watch.cancel()
            let (pool, watch) = makePool()
            parts?.pool = pool
            parts?.watch = watch
        }
    }

    private func makePool() -> (InstancePool, Task<Void, Never>) {
        let members = instancesInUse.withLock { $0 }.enumerated().map { [onProblem] number, instance in
            let server = instance.server(configuration.limits)
            return PoolMember(number: number, server: server, maxCalls: instance.maxCalls, configuration) {
                onProblem("tasks that need this model server wait in the broker", $0)
            }
        }
        let pool = InstancePool(members)
        return (pool, Task { [interval = configuration.healthInterval] in await pool.watch(every: interval) })
    }

    private func makeParts() -> Parts {
        let redis = redisURL.map { RedisClient(url: $0, options: .init(onDenial: onDenial)) }
        let (pool, watch) = makePool()
        return Parts(
            pool: pool,
            cache: ResponseCache(
                configuration.cache,
                redis: redis,
                prefix: configuration.keyPrefix + "cache:",
                cipher: configuration.cacheCipher,
                logger: logger
            ),
            redis: redis,
            watch: watch
        )
    }
}
