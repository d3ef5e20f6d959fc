import CeleryProtocol
import CeleryWorker
import ChardMonitorModel

/// Gives a paused queue back to exactly those workers that it was taken from.
struct ResumeQueue: Action {
    static let name = "queue-resume"

    let queue: String
    var subject: String { queue }

    init(_ form: ActionForm) throws(PageError) { queue = try form.text("queue") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard let (count, gone) = try await monitor.broker.pauser.resume(queue) else {
            throw PageError.badRequest("cannot resume \(queue): it is not paused")
        }
        monitor.inspector.expire()
        await monitor.broker.look()
        await monitor.holds.look()
        let text = "Queue \(queue) is resumed on \(Format.number(count, "worker"))"
        return gone.isEmpty ? "\(text)." : "\(text); \(gone.joined(separator: ", ")) did not reply and may be offline."
    }
}

extension PausedQueue.Consumer {
    /// What `add_consumer` is to be told.
    struct Form: Hashable {
        var exchange: String?
        var exchangeType: String?
        var routingKey: String?
    }

    var form: Form { Form(exchange: exchange, exchangeType: exchangeType, routingKey: routingKey) }
}
