/// The task group of a worker's background work. Work can be added from any thread, and all of it is cancelled
/// together.
final class BackgroundWork: Sendable {
    typealias Work = @Sendable () async -> Void

    private let queue = AsyncStream.makeStream(of: Work.self)

    /// Adds work, which starts once `run` has begun. After `run` was cancelled, no more work starts.
    func add(_ work: @escaping Work) { queue.continuation.yield(work) }

    /// Runs until it is cancelled and all work has ended. Call it once.
    func run() async {
        await withDiscardingTaskGroup { group in
            for await work in queue.stream { group.addTask { await work() } }
        }
    }
}
