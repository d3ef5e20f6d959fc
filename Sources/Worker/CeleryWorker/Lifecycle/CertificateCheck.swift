import ChardIO
import ChardRedis

/// Ends a worker's startup if the certificate of its broker or result backend fails verification, because waiting would
/// not help. An unavailable server never ends it.
struct CertificateCheck {
    /// How long an unavailable server delays the startup.
    private static let timeout = Duration.seconds(2)

    let celery: Celery

    /// Connects once to each server that uses TLS. Of several brokers, one that can be used is enough.
    func run() async throws(CeleryError) {
        let (broker, backend) = await concurrently({ await brokerProblem() }, { await backendProblem() })
        let problems = [broker, backend].compactMap { $0 }.filter(TLSError.isFailedVerification)
        guard problems.isEmpty else { throw .notRunning("starting the worker: " + problems.joined(separator: "; ")) }
    }

    private func brokerProblem() async -> String? {
        guard celery.configuration.broker.urls.contains(where: { $0.tls || $0.redis?.tls != nil }) else { return nil }
        let client = celery.broker.silentClient(name: "chard certificate check")
        defer { client.stop() }
        do throws(BrokerError) {
            try await client.perform(timeout: Self.timeout) { (queues) throws(BrokerError) in try queues.ping() }
            return nil
        } catch {
            return error.description
        }
    }

    private func backendProblem() async -> String? {
        guard let url = celery.configuration.resultBackend.url, url.tls != nil else { return nil }
        let client = RedisClient(url: url)
        defer { client.close() }
        do {
            _ = try await RedisClient.failingDuringOutage {
                try await client.send(RedisCommand("PING"), timeout: Self.timeout)
            }
            return nil
        } catch {
            return "connecting to the result backend: \(error)"
        }
    }
}
