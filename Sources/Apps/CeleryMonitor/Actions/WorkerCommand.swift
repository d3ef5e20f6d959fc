import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// What actions on one worker share: who it is, and what it answers.
struct WorkerCommand: Sendable {
    let worker: String
    /// All workers are asked, not only this one.
    var isForAll = false

    /// How long a worker may take to answer.
    private static let patience = Duration.seconds(3)

    init(_ form: ActionForm) throws(PageError) { worker = try form.text("worker") }

    /// - Throws: `PageError.badRequest` unless the worker's name was typed.
    init(confirmed form: ActionForm) throws(PageError) {
        try self.init(form)
        guard form.value("confirm") == worker else {
            throw .badRequest("Type the worker's name, \(worker), to confirm.")
        }
    }

    /// - Parameter field: Of the form, by which somebody means all workers.
    init(_ form: ActionForm, forAllBy field: String) throws(PageError) {
        try self.init(form)
        isForAll = form.value(field) == "yes"
    }

    var options: ControlClient.Options { .init(to: isForAll ? nil : [worker], timeout: Self.patience) }

    /// The worker's own words, when it did what it was asked.
    ///
    /// - Throws: `PageError` when it refused or did not answer.
    func outcome(_ replies: [ControlClient.Reply], _ monitor: Monitor) async throws -> String {
        guard !isForAll else { return try await outcomeOfAll(replies, monitor) }
        guard let reply = replies.first(where: { $0.node == worker }) else {
            throw PageError.unavailable("\(worker) did not reply within 3 seconds. It may still run the command.")
        }
        if let error = reply.value["error"] {
            throw PageError.badRequest("\(worker) rejected the command: \(FactGroup.text(error))")
        }
        // What was known of it is old now.
        _ = try? await monitor.inspector.report(worker, age: 0)
        monitor.changes.announce(.workers)
        return "\(worker): \(reply.value["ok"].map(FactGroup.text) ?? "done")."
    }

    private func outcomeOfAll(_ replies: [ControlClient.Reply], _ monitor: Monitor) async throws -> String {
        let refusals = replies.filter { $0.value["error"] != nil }
        let words = refusals.first.map {
            "\($0.node) rejected the command: \(FactGroup.text($0.value["error"] ?? .null))"
        }
        guard replies.count > refusals.count else {
            throw words.map(PageError.badRequest) ?? .unavailable("No worker replied within 3 seconds.")
        }
        _ = try? await monitor.inspector.survey(age: 0)
        monitor.changes.announce(.workers)
        let done = Format.number(replies.count - refusals.count, "worker")
        return "Applied on \(done).\(words.map { " \(Format.number(refusals.count, "worker")) failed: \($0)" } ?? "")"
    }
}
