import CeleryProtocol
import ChardChildProcesses
import ChardPython
import Foundation
import OrderedCollections

/// What a worker reports about its app as a whole.
extension WorkerCore {
    private static let combinedMemory = CombinedMemory()
    private static let versionWithoutPython = AppVersion().resolved(in: ProcessInfo.processInfo.environment)

    /// The version of the app's code. Nil if nothing names or identifies it.
    var appVersion: String? { python.map { $0.pool.appVersion } ?? Self.versionWithoutPython }

    /// The fields that identify the app in heartbeats and in `stats`.
    var appFields: CeleryMap {
        var fields: CeleryMap = [:]
        fields["app"] = python.map { .string($0.pool.app.program.app) }
        fields["app_version"] = appVersion.map(CeleryValue.string)
        return fields
    }

    /// The bytes of this process, the app's main process and all children.
    var totalMemory: Int? {
        let mains = python?.pool.mainProcesses ?? []
        let children = control.actions.childProcesses(self)
        if mains.isEmpty, children.isEmpty { return ProcessUsage.residentBytes }
        return Self.combinedMemory.bytes(of: [celery.processID] + mains, children: children)
    }

    var appMetrics: [HealthMetric] {
        var metrics = TaskUsageTotals.metrics(of: celery.registry.all.sorted { $0.name < $1.name })
        if let totalMemory {
            let help = "Memory of the worker with its Python processes and children"
            metrics.append(HealthMetric("chard_worker_memory_bytes", help, Double(totalMemory)))
        }
        if let appVersion {
            let labels = [("app", python?.pool.app.program.app ?? ""), ("version", appVersion)]
            let help = "Always 1; the labels identify the app and its version"
            metrics.append(HealthMetric("chard_worker_app_info", help, [(labels, 1)]))
        }
        return metrics
    }
}
