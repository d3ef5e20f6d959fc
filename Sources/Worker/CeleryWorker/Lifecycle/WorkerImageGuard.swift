import ChardRedis
import ChardServices
import Foundation
import Logging

/// Keeps a Swarm service that has run a user's image from starting with Chard's, which would dead-letter their tasks.
///
/// swarm-stack.yml and deploy/own-workers.yml set the variables. Redis keeps the record, so it outlasts
/// `docker stack rm`.
struct WorkerImageGuard: Sendable {
    private enum Image {
        /// The user's own image.
        case own
        /// Chard's image, which WORKER_IMAGE names.
        case chosenDefault
        /// Chard's image, because the deployment names no other.
        case implicitDefault
    }

    private let service: String
    private let image: Image
    private let redis: RedisClient
    private let key: String
    private let troubles: FailureTracker

    /// Returns nil unless the worker runs in the Swarm stack and has Redis.
    init?(_ celery: Celery, isChard: Bool) {
        let variables = ProcessInfo.processInfo.environment
        guard let service = variables["SWARM_SERVICE"], let redis = celery.resultClient else { return nil }
        let chosen = variables["WORKER_IMAGE"]

        if !isChard || celery.configuration.python != nil {
            image = .own
        } else if let chosen {
            image = chosen == variables["DEFAULT_IMAGE"] ? .chosenDefault : .own
        } else {
            image = .implicitDefault
        }

        self.service = service
        self.redis = redis
        let prefix = RedisNamespace(keyPrefix: celery.configuration.resultBackend.keyPrefix).resultPrefix
        key = "\(prefix)chard-own-image.\(service)"
        troubles = celery.troubles
    }

    /// Checks that the deployment has not fallen back to Chard's image. It waits for Redis, because it cannot decide
    /// without the record.
    ///
    /// - Returns: False if a shutdown begins first.
    /// - Throws: `CeleryError` if the deployment has forgotten the user's image.
    func allowsStart(unless shutdown: Shutdown) async throws -> Bool {
        guard image == .implicitDefault else { return true }
        let lookup = Task { await send(RedisCommand("EXISTS", key)) }
        shutdown.onBegin { lookup.cancel() }
        guard let reply = await lookup.value else { return false }
        guard reply == .integer(0) else {
            throw CeleryError.notRunning(
                """
                \(service) has run your own image, and Chard's would dead-letter your tasks; deploy with \
                -c deploy/own-workers.yml and WORKER_IMAGE. To return to Chard's image, set WORKER_IMAGE to CHARD_IMAGE \
                for one deployment
                """
            )
        }
        return true
    }

    /// Records the image when the worker is ready. An image that never becomes ready leaves no record, so that Swarm
    /// can roll back to the previous one.
    func record(whenReady core: WorkerCore) async {
        for await _ in core.readiness.stream {}
        guard image != .implicitDefault, !Task.isCancelled else { return }
        _ = await send(image == .own ? RedisCommand("SET", key, "1") : RedisCommand("DEL", key))
    }

    /// Repeats the command until it succeeds. Returns nil if the task is cancelled.
    private func send(_ command: RedisCommand) async -> RedisValue? {
        repeat {
            do {
                return try await redis.send(command, timeout: .seconds(5))
            } catch {
                if !Task.isCancelled { troubles.note("checking the image of \(service) in Redis", error) }
            }
        } while (try? await Task.sleep(for: .seconds(1))) != nil
        return nil
    }
}
