import ChardAI
import ChardTesting

/// A task gave another outcome when it was interrupted and retried. The `checkRetries` methods of ``TestStores`` throw it.
public struct RetryCheckFailure: Error, Sendable, CustomStringConvertible {
    /// The name of the task that was interrupted.
    public let task: String
    /// The number of the store or model call after which it was interrupted, counted from 1.
    public let call: Int
    /// How the outcome differs from that of an undisturbed run.
    public let differences: [String]

    public var description: String {
        """
        \(task) is not safe to retry. Interrupted after store call \(call) and retried, it left: \
        \(differences.joined(separator: ". ")). Pass a key to `insert`, derive keys and IDs from the task's arguments, \
        or use a named transaction
        """
    }
}

/// Runs the same work on new stores, first undisturbed, and then with an interruption after each of its calls.
struct RetryCheck<Extra: Equatable> {
    private struct Run {
        var contents: StoreContents
        let extra: Extra
        let callers: [String]
    }

    let configuration: WorkerConfiguration
    let postgres: String?
    let migrations: String?
    let model: @Sendable (String) async throws -> String
    let register: (Celery) throws -> Void
    let setUp: (TestStores) async throws -> Void
    let extra: (TestStores) async throws -> Extra

    nonisolated(nonsending) func check(_ work: Signature) async throws {
        guard postgres != nil || migrations == nil else {
            throw ExceptionRecord.valueError("migrations need a server; pass its URL as `postgres`")
        }
        var expected = try await run(work, interruptAfter: nil)
        let repeated = try await run(work, interruptAfter: nil)
        expected.contents.keepNames(sharedWith: repeated.contents)
        if let difference = differences(of: repeated, from: expected).first {
            throw ExceptionRecord.valueError(
                "retries cannot be checked, because undisturbed runs differ: \(difference)"
            )
        }
        for (number, task) in zip(1..., expected.callers) {
            let found: [String]
            do {
                found = differences(of: try await run(work, interruptAfter: number), from: expected)
            } catch let failure as TaskFailure {
                found = ["a failure: \(failure)"]
            }
            guard found.isEmpty else { throw RetryCheckFailure(task: task, call: number, differences: found) }
        }
    }

    private func differences(of run: Run, from expected: Run) -> [String] {
        let extra = run.extra == expected.extra ? [] : ["compared value: \(run.extra) instead of \(expected.extra)"]
        return run.contents.differences(from: expected.contents) + extra
    }

    private nonisolated(nonsending) func run(_ work: Signature, interruptAfter call: Int?) async throws -> Run {
        guard let postgres else { return try await run(work, on: TestStores(model: model), interruptAfter: call) }
        return try await TestStores.withPostgres(postgres, migrations: migrations, model: model) { stores in
            try await run(work, on: stores, interruptAfter: call)
        }
    }

    private nonisolated(nonsending) func run(
        _ work: Signature,
        on stores: TestStores,
        interruptAfter call: Int?
    ) async throws -> Run {
        try await setUp(stores)
        let worker = try TestWorker(configuration, stores: stores, register: register)
        stores.faults.interrupt(afterCall: call)
        _ = try await worker.run(work)
        try await worker.runFollowingTasks()
        let callers = stores.faults.callers
        stores.faults.interrupt(afterCall: nil)
        let extra = try await extra(stores)
        return Run(contents: try await StoreContents(of: stores.memory), extra: extra, callers: callers)
    }
}
