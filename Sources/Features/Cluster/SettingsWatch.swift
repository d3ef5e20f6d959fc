import CeleryWorker
import ChardConsul
import Logging

/// Follows the settings in Consul's store, by blocking queries: what stands there holds while the worker runs.
struct SettingsWatch: Sendable {
    private let worker: Worker
    private let prefix: String
    private let client: ConsulClient
    private let logger: Logger

    init(_ worker: Worker, prefix: String, client: ConsulClient, logger: Logger) {
        self.worker = worker
        self.prefix = prefix
        self.client = client
        self.logger = logger
    }

    /// Follows them until the task is cancelled. While Consul is away, what it said last holds.
    func run() async {
        var retry = Retry("consul: settings", logger)
        var index: UInt64 = 0
        while !Task.isCancelled {
            do {
                let answer = try await client.entries(below: prefix, after: index)
                index = answer.index
                var settings: [String: String] = [:]
                for entry in answer.value where !entry.key.hasSuffix("/") {
                    settings[String(entry.key.dropFirst(prefix.count))] = entry.text
                }
                worker.follow(settings)
                await retry.succeeded()
            } catch {
                await retry.failed(error)
            }
        }
    }
}
