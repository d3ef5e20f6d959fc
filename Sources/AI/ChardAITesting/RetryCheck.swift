import ChardAI
import ChardTesting
import Synchronization

/// A task had a different outcome when it was interrupted and retried. The `checkRetries` methods of ``TestStores``
/// throw this error.
public struct RetryCheckFailure: Error, Sendable, CustomStringConvertible {
    /// The name of the task that was interrupted.
    public let task: String
    /// Where the task was interrupted, such as "after store call 2". Calls to models count too.
    public let place: String
    /// How the outcome differs from that of an undisturbed run.
    public let differences: [String]

    public var description: String {
        """
        \(task) is not safe to retry. Interrupted \(place) and retried, it left: \
        \(differences.joined(separator: ". ")). Pass a key to `insert`, derive keys and IDs from the task's \
        arguments, use a named transaction, or send children inside `context.once`
        """
    }
}

/// Checks that a task or a workflow is safe to retry.
///
/// It runs the work on new stores each time: first undisturbed, and then once for each point at which a task can be
/// interrupted. Those points are before and after each store call, and at each task's end.
struct RetryCheck<Extra: Equatable> {
    /// The outcome of running the work once.
    private struct Run {
        var contents: StoreContents
        let extra: Extra
        /// The points at which the run could have been interrupted, in order.
        let points: [StoreFaults.Point]
    }

    let configuration: WorkerConfiguration
    /// The URL of a PostgreSQL server, or nil to keep the rows in memory.
    let postgres: String?
    /// The directory of the app's migrations.
    let migrations: String?
    let model: (@Sendable (String) async throws -> String)?
    let register: (Celery) throws -> Void
    let setUp: (TestStores) async throws -> Void
    /// Reads a value that the test wants compared in addition to the stores' contents.
    let extra: (TestStores) async throws -> Extra

    nonisolated(nonsending) func check(_ work: Signature) async throws {
        guard postgres != nil || migrations == nil else {
            throw ExceptionRecord.valueError("migrations need a server; pass its URL as `postgres`")
        }

        // Two undisturbed runs reveal which keys and IDs are random, and so cannot be compared.
        var expected = try await run(work, interruptAt: nil)
        let repeated = try await run(work, interruptAt: nil)
        expected.contents.keepNames(sharedWith: repeated.contents)
        if let difference = differences(of: repeated, from: expected).first {
            throw ExceptionRecord.valueError(
                "retries cannot be checked, because undisturbed runs differ: \(difference)"
            )
        }

        for (number, point) in zip(1..., expected.points) {
            let changes: [String]
            do {
                changes = differences(of: try await run(work, interruptAt: number), from: expected)
            } catch let failure as TaskFailure {
                changes = ["a failure: \(failure)"]
            }
            guard !changes.isEmpty else { continue }
            let place = Self.describe(point, among: expected.points.prefix(number))
            throw RetryCheckFailure(task: point.task, place: place, differences: changes)
        }
    }

    /// Describes where a point is in its task. `pointsSoFar` ends with that point.
    private static func describe(
        _ point: StoreFaults.Point,
        among pointsSoFar: ArraySlice<StoreFaults.Point>
    ) -> String {
        let call = pointsSoFar.count { $0.task == point.task && $0.moment == point.moment }
        return switch point.moment {
        case .beforeCall: "before store call \(call)"
        case .afterCall: "after store call \(call)"
        case .end: "at its end"
        }
    }

    private func differences(of run: Run, from expected: Run) -> [String] {
        let extra = run.extra == expected.extra ? [] : ["compared value: \(run.extra) instead of \(expected.extra)"]
        return run.contents.differences(from: expected.contents) + extra
    }

    private nonisolated(nonsending) func run(_ work: Signature, interruptAt point: Int?) async throws -> Run {
        let model = model ?? VaryingModel().respond
        guard let postgres else { return try await run(work, on: TestStores(model: model), interruptAt: point) }
        return try await TestStores.withPostgres(postgres, migrations: migrations, model: model) { stores in
            try await run(work, on: stores, interruptAt: point)
        }
    }

    private nonisolated(nonsending) func run(
        _ work: Signature,
        on stores: TestStores,
        interruptAt point: Int?
    ) async throws -> Run {
        try await setUp(stores)
        let worker = try TestWorker(configuration, stores: stores) { celery in
            // This middleware is the outermost, so it interrupts after the app's own middleware has finished.
            celery.use(EndInterruption(faults: stores.faults))
            try register(celery)
        }

        stores.faults.interrupt(at: point)
        _ = try await worker.run(work)
        try await worker.runFollowingTasks()
        let points = stores.faults.points
        stores.faults.interrupt(at: nil)

        let extra = try await extra(stores)
        return Run(contents: try await StoreContents(of: stores.memory), extra: extra, points: points)
    }
}

/// Interrupts a task that has done its work, as a crash before the acknowledgement does.
private struct EndInterruption: TaskMiddleware {
    let faults: StoreFaults

    func run(_ context: TaskContext, next: NextRun) async throws -> TaskValue {
        let value: TaskValue
        do {
            value = try await next()
        } catch let error where error is TaskReplaced || error is TaskIgnored {
            try faults.pass(context, at: .end)
            throw error
        }
        try faults.pass(context, at: .end)
        return value
    }
}

/// Repeats a prompt, but never with the same words twice, because a real model would not either.
private final class VaryingModel: Sendable {
    private let counts = Mutex<[String: Int]>([:])

    func respond(to prompt: String) -> String {
        let count = counts.withLock { counts in
            counts[prompt, default: 0] += 1
            return counts[prompt, default: 0]
        }
        return count == 1 ? prompt : "\(prompt) (\(count))"
    }
}
