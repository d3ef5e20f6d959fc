import CeleryWorker
import ChardMonitorModel

/// Drops what waits in a queue.
struct PurgeQueue: Action {
    static let name = "queue-purge"

    let queue: String
    var subject: String { queue }

    /// `confirm` must repeat the queue's name.
    init(_ form: ActionForm) throws(PageError) {
        queue = try form.text("queue")
        guard form.value("confirm") == queue else {
            throw .badRequest("\(queue) was not purged; type the queue's name to confirm")
        }
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard var count = try await monitor.broker.purge(queue) else {
            throw PageError.notFound("cannot purge \(queue): the broker has no such queue")
        }
        count += try await monitor.celery.purgeParked(of: queue)
        monitor.deadLetters.expire(queue)
        await monitor.broker.look()
        return "Purged \(Format.number(count, "message")) from queue \(queue)."
    }
}
