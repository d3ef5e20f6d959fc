import ChardMonitorModel

/// Ends a requeue or a drop after what is under way.
struct CancelDeadJob: Action {
    static let name = "dead-cancel"

    let job: Int
    var subject: String { "job \(job)" }

    init(_ form: ActionForm) throws(PageError) { job = try form.integer("job", in: 1...1_000_000_000) }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard monitor.deadLetters.cancel(job) else {
            throw PageError.badRequest("cannot cancel the job: it has finished, or the monitor has restarted")
        }
        return "The job will stop after the messages in progress. The rest stay in the queue."
    }
}
