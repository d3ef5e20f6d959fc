import ChardIO
import ChardPython
import Synchronization

/// Protects tasks from a blocked gevent process. Under gevent, no task starts while another does not yield.
final class GeventGuard: Sendable {
    /// A process that has responded within this many nanoseconds is assumed not to be blocked.
    private static let responseValidityNanoseconds: Int64 = 50_000_000

    private let helper: PythonHelper
    /// When the process last responded, in nanoseconds of the monotonic clock.
    private let lastResponse = Atomic<Int64>(0)

    /// Returns nil unless the app uses the gevent pool.
    init?(_ helper: PythonHelper) {
        guard helper.pool.kind == .gevent else { return nil }
        self.helper = helper
    }

    /// Whether the process must report the task's start, so that the wait for another task does not count against a
    /// time limit.
    func needsStartReport(for run: TaskRun) -> Bool { run.hardTimeLimit != nil || run.softTimeLimit != nil }

    /// Waits until the process responds. A blocked process must not get a task, because the task would be acknowledged
    /// and might never start.
    func waitUntilResponsive() async {
        let sinceResponse = MonotonicTime.now.nanoseconds - lastResponse.load(ordering: .relaxed)
        guard sinceResponse > Self.responseValidityNanoseconds else { return }
        _ = try? await helper.request("ping")
        recordResponse()
    }

    /// Counts the end of a job as a response, if the process has reported it.
    func record(_ completion: PythonJob.Completion) {
        if case .reported = completion { recordResponse() }
    }

    private func recordResponse() { lastResponse.store(MonotonicTime.now.nanoseconds, ordering: .relaxed) }
}
