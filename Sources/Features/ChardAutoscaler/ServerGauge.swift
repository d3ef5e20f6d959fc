import CeleryWorker

/// Finds the queues whose backlog waits for a busy or unavailable server, and not for a worker.
///
/// The broker cannot say what the messages in a queue need. But if they needed workers, they would fill the queue's
/// slots with tasks that are not at a server.
enum ServerGauge {
    /// Adds the servers that hold up a service's queues to its sample, and returns those queues.
    ///
    /// - Parameters:
    ///   - names: The queues of the service that are not paused.
    ///   - bottlenecks: The servers that tasks wait for, by queue.
    ///   - workers: The workers of the service.
    static func add(
        _ names: [String],
        bottlenecks: [String: [Bottleneck]],
        workers: [WorkerGauge.Reading],
        to sample: inout ServiceSample
    ) -> Set<String> {
        func sum(_ counts: KeyPath<WorkerGauge.Reading, [String: Double]>, _ queues: [String]) -> Double {
            workers.flatMap { worker in queues.compactMap { worker[keyPath: counts][$0] } }.reduce(0, +)
        }
        func otherTasks(_ queues: [String]) -> Double { sum(\.runningByQueue, queues) - sum(\.atServers, queues) }
        func fills(_ slots: Double, _ tasks: Double) -> Bool { tasks > 0 && tasks >= ScalingNeed.headroom * slots }

        // The queues of a worker may share its slots.
        if fills(workers.reduce(0) { $0 + $1.slots }, otherTasks(names)) { return [] }
        let heldUp = names.filter { bottlenecks[$0] != nil && !fills(sum(\.slotsByQueue, [$0]), otherTasks([$0])) }
        guard !heldUp.isEmpty else { return [] }

        let runningElsewhere = sum(\.runningByQueue, names.filter { !heldUp.contains($0) })
        sample.serverWait = ServiceSample.ServerWait(
            servers: Set(heldUp.flatMap { bottlenecks[$0] ?? [] }.map(\.server)).sorted(),
            running: sum(\.atServers, heldUp),
            hasOtherWork: runningElsewhere > 0
        )
        return Set(heldUp)
    }
}
