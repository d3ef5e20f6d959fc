import CeleryWorker
import ChardHistory
import ChardMemory
import ChardTestClock
import Logging

@testable import CeleryMonitor

extension Monitor {
    /// A silent monitor with the default settings, whose servers are in memory.
    static func inMemory(clock: VirtualClock, historyPath: String = ":memory:") throws -> Monitor {
        var settings = MonitorSettings()
        settings.history.path = historyPath
        let logger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
        let stores = MemoryLink(to: MemoryServers(clock: clock)).stores()
        let celery = Celery(configuration: WorkerConfiguration(), logger: logger, stores: stores)
        return try MonitorServer(celery: celery, settings: settings, shards: nil, logger: logger) { _ in }.monitor
    }
}
