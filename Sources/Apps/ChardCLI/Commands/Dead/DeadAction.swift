import ArgumentParser
import CeleryWorker
import ChardDeadLetters
import ChardServices
import Foundation

/// The selection, dry run, confirmation and report that requeueing and dropping share.
struct DeadAction: ParsableArguments {
    @OptionGroup var options: DeadOptions

    @Argument(help: "Select only these task IDs or ID prefixes.")
    var ids: [String] = []

    @Flag(name: .long, help: "Show the matching messages without changing anything.")
    var dryRun = false

    @Flag(name: [.customShort("f"), .long], help: "Do not ask for confirmation.")
    var force = false

    /// Requeues or drops one queue's matching messages, and reports the number that it has handled so far.
    typealias Work = (
        _ queue: DeadLetterQueue, _ filter: DeadFilter, _ progress: @escaping @Sendable (Int) -> Void
    ) async -> DeadLetterQueue.Outcome

    private typealias QueueOutcome = (queue: String, outcome: DeadLetterQueue.Outcome)

    /// Selects the dead letters, asks for confirmation, does the work, and reports the outcome.
    ///
    /// - Parameters:
    ///   - verb: The action in prompts and in the audit log, such as `requeue`.
    ///   - participle: The action in reports, such as `requeued`.
    ///   - work: Handles one queue.
    func run(verb: String, participle: String, _ work: Work) async throws {
        let filter = try options.filter(ids: ids)
        let queues = try await options.deadQueues()

        if dryRun || !force {
            let causes = try await options.causes(filter, of: queues, count: .max)
            if dryRun, options.output.json { return CeleryValue.array(causes.map(\.value)).printAsJSON() }
            guard !causes.isEmpty else { return try report([], participle: participle) }
            if !options.output.json { DeadCause.table(causes).show() }
            if dryRun { return }
            try confirm(verb, count: causes.reduce(0) { $0 + $1.group.count })
        }

        var outcomes: [QueueOutcome] = []
        for queue in queues {
            let outcome = await work(queue, filter, Self.progressDisplay(queue: queue.name, participle: participle))
            outcomes.append((queue.name, outcome))
        }

        try await audit(outcomes, verb: verb, participle: participle)
        try report(outcomes, participle: participle)
    }

    /// Writes one entry for each queue to the audit log.
    private func audit(_ outcomes: [QueueOutcome], verb: String, participle: String) async throws {
        let celery = Celery(configuration: try options.settings.load().quiet)
        defer { celery.close() }
        for (queue, outcome) in outcomes {
            let record = AuditRecord(
                who: Celery.user,
                action: "dead-\(verb)",
                subject: queue,
                outcome: outcome.problem ?? "\(outcome.done) \(participle)",
                isError: outcome.problem != nil
            )
            await celery.told(record)
        }
    }

    /// Asks the user, and throws unless the reply is "yes".
    private func confirm(_ verb: String, count: Int) throws {
        guard isatty(STDIN_FILENO) != 0 else {
            throw ValidationError(
                "cannot ask for confirmation without a terminal; use -f to confirm, or --dry-run to preview"
            )
        }

        let messages = count == 1 ? "this message" : "these \(count) messages"
        print("\(verb.capitalized) \(messages)? [yes/no] ", terminator: "")
        fflush(nil)
        guard readLine(strippingNewline: true)?.lowercased() == "yes" else {
            print("Nothing was changed.")
            throw ExitCode.failure
        }
    }

    /// Returns a function that shows a running count on a terminal.
    private static func progressDisplay(queue: String, participle: String) -> @Sendable (Int) -> Void {
        guard isatty(STDERR_FILENO) != 0 else { return { _ in } }
        return { count in
            try? FileHandle.standardError.write(contentsOf: Data("\r\(queue): \(count) \(participle)".utf8))
        }
    }

    /// Prints the outcomes, and throws if any queue was not handled completely.
    private func report(_ outcomes: [QueueOutcome], participle: String) throws {
        // This ends the line of the running count.
        if isatty(STDERR_FILENO) != 0, !outcomes.isEmpty { StandardError.write("") }

        if options.output.json {
            printJSON(outcomes, participle: participle)
        } else {
            printSummary(outcomes, participle: participle)
        }
        printErrors(outcomes)

        if outcomes.contains(where: { !$0.outcome.isComplete }) { throw ExitCode.failure }
    }

    private func printJSON(_ outcomes: [QueueOutcome], participle: String) {
        let rows = outcomes.map { queue, outcome in
            CeleryValue.map([
                "queue": .string(queue),
                participle: .int(outcome.done),
                "left": .int(outcome.refused),
                "problem": outcome.problem.map { .string($0) } ?? .null,
            ])
        }
        CeleryValue.array(rows).printAsJSON()
    }

    private func printSummary(_ outcomes: [QueueOutcome], participle: String) {
        for (queue, outcome) in outcomes where outcome.done > 0 {
            print("\(queue): \(outcome.done) message\(outcome.done == 1 ? "" : "s") \(participle)")
        }
        if outcomes.allSatisfy({ $0.outcome.done == 0 && $0.outcome.isComplete }) {
            print("No dead letters match; nothing was \(participle).")
        }
    }

    private func printErrors(_ outcomes: [QueueOutcome]) {
        for (queue, outcome) in outcomes {
            if outcome.refused > 0 {
                StandardError.write(
                    "error: \(outcome.refused) message(s) remain in \(queue) because their original queue does not exist"
                )
            }
            if let skipped = outcome.skipped { StandardError.write("error: \(queue): \(skipped)") }
            if let problem = outcome.problem { StandardError.write("error: processing \(queue) failed: \(problem)") }
        }
    }
}
