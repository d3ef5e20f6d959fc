import CeleryWorker
import ChardMonitorModel

/// Takes a queue from all workers that consume it, and remembers who they were.
struct PauseQueue: Action {
    static let name = "queue-pause"

    let queue: String
    private let note: PauseDetails
    var subject: String { queue }
    var details: String { note.text }

    init(_ form: ActionForm) throws(PageError) {
        queue = try form.text("queue")
        note = try PauseDetails(form)
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        if try await monitor.broker.status(queue) == nil, monitor.broker.paused.all[queue] == nil {
            throw PageError.notFound("cannot pause \(queue): the broker has no such queue")
        }
        let pause = Pause(queue: queue, reason: note.reason, until: note.until, who: identity.name)
        let (count, silent) = try await monitor.broker.pauser.pause(pause)
        monitor.inspector.expire()
        await monitor.broker.look()
        await monitor.holds.look()
        guard silent.isEmpty else {
            throw PageError.unavailable(
                "Queue \(queue) is paused, but \(silent.joined(separator: ", ")) did not reply. "
                    + "Pause it again to retry."
            )
        }
        return count == 0
            ? "Queue \(queue) is paused. No worker was consuming it."
            : "Queue \(queue) is paused on \(Format.number(count, "worker"))."
    }
}
