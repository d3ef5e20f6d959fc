import ChardAI
import ChardTesting
import Synchronization

/// A task gave another outcome when it was interrupted and retried. The `checkRetries` methods of ``TestStores`` throw it.
public struct RetryCheckFailure: Error, Sendable, CustomStringConvertible {
    /// The name of the task that was interrupted.
    public let task: String
    /// Where it was interrupted, such as "after store call 2". The calls of models count too.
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

/// Runs the same work on new stores, first undisturbed, and then with an interruption around each of its calls, and at each task's end.
struct RetryCheck<Extra: Equatable> {
    private struct Run {
        var contents: StoreContents
        let extra: Extra
        let points: [StoreFaults.Point]
    }

    let configuration: WorkerConfiguration
    let postgres: String?
    let migrations: String?
    let model: (@Sendable (String) async throws -> String)?
    let register: (Celery) throws -> Void
    let setUp: (TestStores) async throws -> Void
    let extra: (TestStores) async throws -> Extra

    nonisolated(nonsending) func check(_ work: Signature) async throws {
        guard postgres != nil || migrations == nil else {
            throw ExceptionRecord.valueError("migrations need a server; pass its URL as `postgres`")
        }
        var expected = try await run(work, interruptAt: nil)
        let repeated = try await run(work, interruptAt: nil)
        expected.contents.keepNames(sharedWith: repeated.contents)
        if let difference = differences(of: repeated, from: expected).first {
            throw ExceptionRecord.valueError(
                "retries cannot be checked, because undisturbed runs differ: \(difference)"
            )
        }
        for (number, point) in zip(1..., expected.points) {
            let found: [String]
            do {
                found = differences(of: try await run(work, interruptAt: number), from: expected)
            } catch let failure as TaskFailure {
                found = ["a failure: \(failure)"]
            }
            guard !found.isEmpty else { continue }
            let call = expected.points.prefix(number).count { $0.task == point.task && $0.moment == point.moment }
            let place =
                switch point.moment {
                case .beforeCall: "before store call \(call)"
                case .afterCall: "after store call \(call)"
                case .end: "at its end"
                }
            throw RetryCheckFailure(task: point.task, place: place, differences: found)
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
            // First, so that it follows the work of the app's own middleware.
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
        } catch  where error is TaskReplaced || error is TaskIgnored {
            try faults.pass(context, .end)
            throw error
        }
        try faults.pass(context, .end)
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
