import CeleryWorker
import ChardIO
import ChardPostgres

/// Where processes are stored (`processes:` in queues.yaml).
package struct ProcessSettings: SettingsSection {
    package static let key = ConfigKey(
        "processes",
        "Durable processes: workflows with versions, compensation and approvals.",
        isScalar: false
    )
    package static let known: [ConfigKey]? = [Keys.url, Keys.artifactsAbove, Keys.keep, ConfigKeys.TLS.block]

    enum Keys {
        static let url = ConfigKey(
            "url",
            "The PostgreSQL database for durable processes, postgres://user@host:5432/database. Workers with this setting run them."
        )
        static let keep = ConfigKey(
            "keep",
            "How long to keep processes that have ended, e.g. 90d. Default: forever."
        )
        static let artifactsAbove = ConfigKey(
            "artifacts_above",
            "Inputs, results and outputs above this size are stored separately and deduplicated. Default: 64KiB."
        )
    }

    /// The database, or nil if durable processes are not used.
    package var url: PostgresURL?
    let tls: TLSBlock
    /// The bytes of JSON above which a value is stored as an artifact.
    var artifactsAbove = 64 << 10
    /// How long processes are kept after their end, or nil to keep them forever.
    var keep: Duration?

    package init(reading reader: SettingsReader) {
        keep = reader.duration(Keys.keep, in: .seconds(1) ... .seconds(3_153_600_000))
        if let size = reader.size(Keys.artifactsAbove, in: 1 << 10...1 << 30) { artifactsAbove = size }
        let block = reader.tlsBlock()
        tls = block
        url = reader.text(Keys.url).flatMap { reader.postgresURL($0, Keys.url, tls: block) }
    }
}

extension WorkerConfiguration {
    /// The concurrency of the queue of reports. Reports wait only for shared transactions, so many can run at once.
    private static let reportConcurrency = 1000

    /// The configuration with the queue of requests and reports. The worker consumes that queue if it has no `-Q`, or
    /// names the queue in it.
    package var drivingProcesses: WorkerConfiguration {
        guard section(ProcessSettings.self).url != nil else { return self }

        var queue = catalogue[ProcessEngine.queue] ?? QueueSettings(name: ProcessEngine.queue)
        // Under -A, -Q creates the queue with the concurrency of the app's pool.
        let hasPoolConcurrency = isPythonProcessDriver && queue.concurrency == worker.concurrency
        if catalogue[queue.name] == nil || hasPoolConcurrency {
            queue.concurrency = Self.reportConcurrency
            queue.prefetch = Self.reportConcurrency
        }
        // Reports are published to the exchange of this name, whatever a Python app binds the queue to.
        queue.bindings?.append(QueueBinding(exchange: queue.name, routingKey: queue.name))

        var configuration = self
        configuration.catalogue = QueueCatalogue(
            queues: catalogue.queues.filter { $0.name != queue.name } + [queue],
            tasks: catalogue.tasks,
            defaultQueue: catalogue.defaultQueue,
            partitions: catalogue.partitions
        )
        let isNamed = consumedQueues.contains { $0.name == queue.name }
        let consumesAll = worker.queues == nil && !worker.excludeQueues.contains(queue.name)
        if isNamed || consumesAll {
            configuration.consumedQueues = consumedQueues.filter { $0.name != queue.name } + [queue]
        }
        return configuration
    }
}
