import CeleryWorker
import ChardIO
import ChardPython
import ChardRedis
import Synchronization

/// Whether the broker, the result backend and the app of one environment work, according to probes and publishes.
final class BackendHealth: Sendable {
    /// The latest failure of each server, which is nil while that server works.
    private struct Status {
        var broker: BrokerError?
        var redis: RedisError?
        var app: String?
        /// When the broker last confirmed a publish.
        var lastConfirm = MonotonicTime(nanoseconds: 0)
        /// Whether the first probe has finished.
        var isChecked = false

        var firstFailure: String? {
            if let broker { return "\(broker)" }
            if let redis { return "\(redis)" }
            return app
        }
    }

    /// A confirm shows for this long that the broker works, so that it needs no probe.
    private static let confirmValidity = Duration.seconds(2)
    private static let minAppTimeout = Duration.seconds(5)

    /// The name of the environment.
    private let name: String
    private let celery: Celery
    /// Whether this is the gateway's own environment. An outage of another one only impairs the replica.
    private let isOwn: Bool
    private let results: RedisResults
    private let app: AppProcess?
    private let states: TaskStates
    /// A call blocks its connection's thread while the broker is blocked, so probes have a connection of their own.
    private let prober: any BrokerClient
    private let timeout: Duration
    private let status = Mutex(Status())

    init(
        _ environment: GatewayEnvironment,
        isOwn: Bool,
        results: RedisResults,
        app: AppProcess?,
        states: TaskStates,
        timeout: Duration
    ) {
        name = environment.name
        celery = environment.celery
        self.isOwn = isOwn
        self.results = results
        self.app = app
        self.states = states
        self.timeout = timeout
        prober = environment.celery.broker.silentClient(name: "chard gateway health")
    }

    func close() { prober.stop() }

    // MARK: Status

    /// Why the broker takes no messages, or nil if it does.
    var brokerOutage: BrokerError? { status.withLock { $0.broker } }

    /// The failure of the first server that does not work, or nil if all work.
    var firstFailure: String? { status.withLock { $0.firstFailure } }

    func recordConfirm() { status.withLock { $0.lastConfirm = .now } }

    /// Starts an outage if the error shows that the broker takes no messages at all.
    func recordPublishFailure(_ error: BrokerError) {
        guard error.endsConnection || error.kind == .blocked else { return }
        status.withLock { $0.broker = error }
    }

    var checks: [ProcessHealth.Check] {
        let status = status.withLock { $0 }
        var checks = [
            check("broker", failure: status.broker?.description, in: status),
            check("result_backend", failure: status.redis?.description, in: status),
        ]
        if app != nil { checks.append(check("app", failure: status.app, in: status)) }
        return checks
    }

    private func check(_ server: String, failure: String?, in status: Status) -> ProcessHealth.Check {
        let checkName = isOwn ? server : "\(server)_\(name)"
        guard let reason = status.isChecked ? failure : "not connected yet" else {
            return ProcessHealth.Check(checkName, .fine)
        }
        return ProcessHealth.Check(checkName, isOwn ? .failing(reason) : .impaired(reason))
    }

    // MARK: Probing

    /// Probes each server once, and updates the status.
    func probe() async {
        await probeBroker()
        let redisFailure = await probeRedis()
        let appFailure = await probeApp()
        status.withLock { status in
            status.redis = redisFailure
            status.app = appFailure
            status.isChecked = true
        }
    }

    /// Updates the broker's status. A recent confirm makes a probe unnecessary.
    private func probeBroker() async {
        let previous = status.withLock { $0 }
        do throws(BrokerError) {
            if previous.broker != nil {
                try await publishProbe()
                status.withLock { $0.broker = nil }
            } else if previous.lastConfirm.advanced(by: Self.confirmValidity) < .now {
                let hasHeartbeats = celery.broker.capabilities.contains(.heartbeats)
                try await prober.perform(timeout: timeout) { (queues) throws(BrokerError) in
                    if !hasHeartbeats { try queues.ping() }
                }
            }
        } catch {
            // A rejection shows that the broker is reading again.
            status.withLock { $0.broker = error.isRefusal ? nil : error }
        }
    }

    /// Publishes a message that reaches no queue, because only a publish shows whether the broker still blocks.
    private func publishProbe() async throws(BrokerError) {
        // A Redis broker stores the message in a list all the same, so that list is deleted afterwards.
        let storesProbe = !celery.broker.capabilities.contains(.declaredQueues)
        let list = storesProbe ? "chard.gateway.probe" : ""
        let noProperties: [UInt8] = [0, 0]
        var probe = BrokerMessage(exchange: "", routingKey: list, properties: noProperties, body: [])
        probe.mandatory = false
        try await celery.publisher.publish([probe], timeout: timeout)

        guard storesProbe else { return }
        try await prober.perform(timeout: timeout) { (queues) throws(BrokerError) in
            try queues.delete(list)
        }
    }

    private func probeRedis() async -> RedisError? {
        do throws(RedisError) {
            _ = try await results.client.send(RedisCommand("PING"), timeout: timeout)
            return nil
        } catch {
            return error
        }
    }

    private func probeApp() async -> String? {
        guard let app else { return nil }
        do {
            // Asking for the state of a task that does not exist makes the app call its result backend.
            let tasks: CeleryValue = states.appReadsAllStates ? [["", "chard-health-check"]] : []
            _ = try await app.ask("states", ["tasks": tasks], timeout: max(timeout, Self.minAppTimeout))
            return nil
        } catch {
            return "the Celery app or its result backend is unavailable: \(error)"
        }
    }
}
