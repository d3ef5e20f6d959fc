import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardIO
import ChardMonitorModel
import ChardWeb
import Logging
import ProcessEngine

/// What the monitor knows and can do: the four sources, the history, and those who listen. Pages, APIs, alerts and
/// actions get it and nothing else.
package struct Monitor: Sendable {
    @Indirect private(set) var settings: MonitorSettings
    let celery: Celery
    /// The events of the past, on disk.
    let history: History
    /// The workers, by their events.
    let fleet: Fleet
    /// The broker's own figures.
    let broker: BrokerWatch
    /// The tasks that pauses and concurrency limits hold.
    let holds: HoldWatch
    /// The `once` steps in doubt.
    let doubts = DoubtWatch()
    let bulk = BulkJobs()
    /// Everything that shows user data passes it through this.
    let redaction: Redaction
    /// The values of recent tasks' redacted arguments.
    let secrets = TaskSecrets()
    /// Whose word for a client's address is believed.
    let proxies: TrustedProxies
    /// What Consul knows, and who leads.
    let services: ServicesWatch
    /// The workers' own word.
    let inspector: Inspector
    /// The signatures and options of the workers' tasks.
    let catalog: TaskCatalog
    /// Where running tasks are.
    let stacks: TaskStacks
    /// The tasks, workers, versions and queues that are failing.
    let work: WorkWatch
    let alerts: AlertWatch
    /// What events count for `/metrics`.
    let metrics: EventMetrics
    /// What Flower's API shows of all workers at once.
    let workerCatalogue = WorkerCatalogue()
    /// Finds the groups and chords that no event reports.
    let groups = GroupDiscovery()
    /// Those who read `/api/events`.
    let eventStream: EventStream
    /// See every event as it comes; called by the event feed.
    let taps: [any EventTap]
    /// The messages that could not be run.
    let deadLetters: DeadLetters
    /// Those that wait in the broker for their time.
    let delays: DelayedTasks
    /// Announces changes to live pages.
    let changes: ChangeHub
    /// Tenants, partitions and vector stores; nil: none are configured.
    let shards: (any ShardsReporter)?
    /// Workflows with versions and decisions; nil: no database is named for them.
    let processes: ProcessEngine?
    /// The state of everything that tasks need. Set last, because its checks use the rest.
    var dependencies = DependencyWatch([], changes: ChangeHub())
    /// Those of further brokers.
    var branches: [Monitor] = []
    let logger: Logger

    /// Seconds since 1970, on the clock that the monitor's timing rules follow.
    var now: Double { celery.clock.seconds }

    /// For every command that a page or an alert advises.
    var commands: AppCommands { AppCommands(app: settings.app, workers: fleet.workers) }
}

/// Tells of the stores behind the tasks, for the page Shards.
package protocol ShardsReporter: Sendable {
    /// Asks every store; one that does not answer is part of the report.
    func report() async -> ShardsReport

    /// The last complete report, without asking.
    var lastReport: ShardsReport? { get }
}

/// The stores as they are at this moment.
package struct ShardsReport: Sendable {
    package struct Server: Sendable {
        package var name: String
        /// `PostgreSQL`, `Chroma`, `Qdrant`.
        package var kind: String
        /// Without credentials.
        package var address: String
        /// Why it could not be asked.
        package var problem: String?
        /// Label and value, e.g. `tenants` and `1–1000`.
        package var facts: [(label: String, value: String)]

        package init(
            name: String,
            kind: String,
            address: String,
            problem: String?,
            facts: [(label: String, value: String)]
        ) {
            self.name = name
            self.kind = kind
            self.address = address
            self.problem = problem
            self.facts = facts
        }
    }

    package struct Table: Sendable {
        package var title: String
        package var columns: [String]
        package var rows: [[String]]

        package init(title: String, columns: [String], rows: [[String]]) {
            self.title = title
            self.columns = columns
            self.rows = rows
        }
    }

    package var servers: [Server]
    package var tables: [Table]

    package init(servers: [Server], tables: [Table]) {
        self.servers = servers
        self.tables = tables
    }
}
