import CeleryWorker
import ChardMonitorModel

/// Asks Chard's workers where their suspiciously long tasks are in the app's code, and reports that to `WorkWatch`.
struct StackSampler: Sendable {
    /// The seconds between two samples. Tasks that have run for less are not sampled.
    private static let intervalSeconds = 10.0
    private static let maxTasksAtOnce = 5
    private static let maxLocationLength = 120

    let monitor: Monitor
    let work: WorkWatch
    let fleet: Fleet
    let clock: any EngineClock

    /// Runs until it is cancelled.
    func run() async throws {
        while true {
            try await clock.sleep(for: .seconds(Self.intervalSeconds))
            for task in oldestSuspectOfEachName().prefix(Self.maxTasksAtOnce) {
                if let location = await requestLocation(of: task) { work.note(location: location, of: task.id) }
            }
        }
    }

    private func oldestSuspectOfEachName() -> [RunningTask] {
        var seenNames: Set<String> = []
        return work.running.filter { isSuspect($0) && seenNames.insert($0.name).inserted }
    }

    private func isSuspect(_ task: RunningTask) -> Bool {
        guard task.elapsed >= Self.intervalSeconds, task.isOverdue || !task.hasPrecedent else { return false }
        return fleet.worker(task.worker)?.isChard ?? false
    }

    /// The line that a task is running, such as `crm/tasks.py:12 in sync`, or nil if its worker does not report one.
    private func requestLocation(of task: RunningTask) async -> String? {
        guard let frame = await monitor.stacks.of(task.id, on: task.worker)?.culprit else { return nil }
        let file = frame.file.split(separator: "/").suffix(2).joined(separator: "/")
        let line = frame.line.map { ":\($0)" } ?? ""
        return Format.short("\(file)\(line) in \(frame.function)", Self.maxLocationLength)
    }
}
