import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardPostgres
import ChardStores
import Logging

extension ProcessEngine {
    /// Applies the report of a task or subprocess, and waits while the database is unavailable.
    ///
    /// A report that can never be stored is replaced by a short one that puts the step in doubt.
    func report(_ report: ProcessCommand, to process: String) async throws {
        do {
            try await submit(ProcessRequest(process, .command(report), waitsForDatabase: true))
        } catch is ProcessMissing {
            celery.logger.info("processes: ignored a report to process \(process), which is no longer in the history")
        } catch let error as PostgresError {
            let substitute: ProcessCommand =
                switch report {
                case .succeeded(let call, _): .unexplained(call: call, "its result could not be stored: \(error)")
                case .failed(let call, _, _, _): .unexplained(call: call, "its error could not be stored: \(error)")
                default: throw error
                }
            try await submit(ProcessRequest(process, .command(substitute), waitsForDatabase: true))
        }
    }

    /// The report for a task whose errback was called. It waits 15 s at most for the result backend.
    func failure(of task: String, call: Int) async -> ProcessCommand {
        guard celery.results != nil else {
            return .unexplained(call: call, "the task failed; configure a Redis result backend to see why")
        }
        var retryDelays = [0.2, 1, 2, 4, 8][...]
        while true {
            do {
                switch try await celery.finalStates(of: [task])[task] {
                case .readable(let meta): return ProcessCommand(call: call, meta)
                case .unreadable(let reason): return .unexplained(call: call, "its error could not be read: \(reason)")
                case nil:
                    return .unexplained(call: call, "the task failed, and the result backend has no JSON result for it")
                }
            } catch {
                guard let delay = retryDelays.popFirst() else {
                    return .unexplained(call: call, "the task failed, and its error could not be read: \(error)")
                }
                try? await Task.sleep(for: .seconds(delay))
            }
        }
    }
}
