import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// One worker's session cache, from its reply to `inspect stats`.
struct SessionWorkerRow: Sendable {
    var workerName: String
    var workerPath: String
    var partitionCount: String
    var cached: String
    var size: String
    var hitRate: String
    var writes: String
    var duplicates: String
    var stale: String

    /// The live workers that have used a session or consume a partition.
    static func all(_ reports: [String: WorkerReport], alive: [String], partitions: PartitionSettings?) -> [Self] {
        alive.sorted().compactMap { name in
            let figures = reports[name]?.stats?["sessions"]?.mapValue
            let owned = (reports[name]?.queueNames ?? []).count { partitions?.partition(named: $0) != nil }
            guard figures != nil || owned > 0 else { return nil }

            // A reply can contain anything, and the sum below must not overflow.
            func figure(_ key: String) -> Int { min(max(figures?[key]?.intValue ?? 0, 0), 1 << 60) }
            let reads = figure("hits") + figure("misses")
            return Self(
                workerName: name,
                workerPath: "/workers/\(Format.path(name))",
                partitionCount: Format.count(owned),
                cached: Format.count(figure("cached")),
                size: Format.bytes(figure("bytes")),
                hitRate: reads == 0 ? "–" : Format.percent(Double(figure("hits")) / Double(reads)),
                writes: Format.count(figure("writes")),
                duplicates: Format.count(figure("duplicates")),
                stale: Format.count(figure("stale"))
            )
        }
    }
}
