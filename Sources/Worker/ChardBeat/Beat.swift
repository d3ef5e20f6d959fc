import ChardServices
import Logging
public import ServiceLifecycle
import Synchronization

/// The scheduler: sends the periodic tasks of `beat.entries` when they are due (`celery/beat.py`).
///
/// Any number of them may run against one Redis; one leads and sends, the others wait for its lock. Each run is first
/// claimed in Redis, in one step that moves the entry's last run forward, and then published under an id made of entry
/// and time. So no run is claimed twice. What a beat had claimed and not seen confirmed when it died, its successor
/// sends again with the same id and the header `x-chard-again`, which lets workers find the duplicate.
public final class Beat: Service {
    let settings: BeatSettings
    let maxInterval: Duration
    let lock: any LeaderLock
    let store: any BeatStore
    let sender: BeatSender
    let logger: Logger
    let clock: any EngineClock
    let shutdown = Shutdown()
    let condition = Mutex(BeatCondition())
    /// Runs that the broker has confirmed, and when the last of them was, in seconds since 1970.
    let sentRuns = Atomic<Int>(0)
    let lastSent = Atomic<Int>(0)
    /// Runs that were dropped because the previous run had not finished.
    let skippedRuns = Atomic<Int>(0)
    public let name: String

    /// - Parameters:
    ///   - celery: Whose settings name the entries, and whose connections send them.
    ///   - isSingle: There is no other; keeps no lock, and last runs only in memory.
    ///   - maxInterval: Wins over the settings.
    /// - Throws: `BeatError.noRedis`, or what keeps Consul's client from being made.
    public convenience init(_ celery: Celery, isSingle: Bool = false, maxInterval: Duration? = nil) throws {
        if isSingle {
            self.init(celery, lock: SingleLeaderLock(), store: MemoryBeatStore(), maxInterval: maxInterval)
        } else if let client = celery.results?.client {
            let store = RedisBeatStore(client: client, prefix: celery.configuration.beatPrefix)
            self.init(celery, lock: try Self.lock(celery), store: store, maxInterval: maxInterval)
        } else {
            throw BeatError.noRedis
        }
    }

    /// The lock that the settings ask for.
    static func lock(_ celery: Celery) throws -> any LeaderLock {
        let settings = celery.configuration.beat
        let lock = try celery.leaderLock(settings.lock, prefix: settings.keyPrefix, ttl: settings.lockTTL, lease: settings.lease)
        guard let lock else { throw BeatError.noRedis }
        return lock
    }

    init(_ celery: Celery, lock: any LeaderLock, store: any BeatStore, maxInterval: Duration? = nil) {
        let configuration = celery.configuration
        settings = configuration.beat
        self.maxInterval = maxInterval ?? configuration.beat.maxInterval
        self.lock = lock
        self.store = store
        sender = BeatSender(celery: celery, prefix: configuration.beatPrefix)
        logger = celery.logger
        clock = celery.clock
        name = "beat-\(celery.processID)@\(Hostname.full)"
    }

    /// Sends until a graceful shutdown, `stop()`, or cancellation. What is being sent then is ended in order.
    public func run() async {
        logger.info("beat: Starting...")
        if settings.entries.isEmpty {
            logger.warning("beat: beat.entries is empty; only periodic tasks added with `chard beat set` will be sent")
        }
        let leading = clock.spawn { await self.contend() }
        shutdown.onBegin { leading.cancel() }
        await withTaskCancellationHandler {
            await withGracefulShutdownHandler {
                await leading.value
            } onGracefulShutdown: {
                self.stop()
            }
        } onCancel: {
            stop()
        }
        logger.info("beat: Shutting down...")
    }

    /// Ends `run`.
    public func stop() { shutdown.begin() }

    /// Sends whenever the lock can be had.
    private func contend() async {
        let election = LeaderElection(
            lock: lock,
            ttl: settings.lockTTL,
            logger: logger,
            name: "beat",
            deed: "is the leader",
            clock: clock
        )
        await election.run { standing in
            condition.withLock { condition in
                condition.fence = nil
                condition.problem = nil
                // Another one sends them, or tells why not.
                if case .waiting = standing { condition.unsent = [:] }
                switch standing {
                case .leading(let fence): condition.fence = fence
                case .waiting: break
                case .failing(let problem): condition.problem = problem
                }
            }
        } lead: { keeper in
            await sendWhileHeld(keeper)
            condition.withLock { $0.fence = nil }
        }
    }
}
