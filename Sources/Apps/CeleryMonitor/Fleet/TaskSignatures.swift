import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// Looks up the names of positional parameters for `Redaction`.
///
/// The catalog depends on the redaction, and so is made after it. This object closes that cycle with a weak reference.
final class TaskSignatures: Sendable {
    private struct Source {
        weak var catalog: TaskCatalog?
    }

    private let source = Mutex(Source())

    func use(_ catalog: TaskCatalog) { source.withLock { $0.catalog = catalog } }

    func parameters(of task: String, on worker: String?) -> [String] {
        source.withLock { $0.catalog }?.description(of: task, on: worker)?.parameters ?? []
    }
}

extension TaskCatalog {
    /// Seconds after a worker was first heard during which its events wait for its reply.
    private static let signatureWait = 3.0

    /// Waits briefly for new workers to describe these events' tasks, so that no secret argument is stored.
    func awaitSignatures(for events: [CeleryMap], _ fleet: Fleet, _ clock: any EngineClock) async {
        var workers: [String: String] = [:]
        // Of the workers, only Chard's describe tasks, and only their events have `queue`.
        for event in events where event["queue"] != nil && event["type"] != "task-sent" {
            guard let args = event["args"]?.stringValue, args.utf8.count > 2,
                let name = (event["task_name"] ?? event["name"])?.stringValue,
                let worker = event["hostname"]?.stringValue
            else { continue }
            workers[name] = worker
        }

        let deadline = clock.seconds + Self.signatureWait
        for (name, worker) in workers where description(of: name) == nil {
            let end = min(deadline, (fleet.worker(worker)?.firstHeard ?? 0) + Self.signatureWait)
            while isRegistered(name, on: worker) == nil, clock.seconds < end, !Task.isCancelled {
                try? await clock.sleep(for: .milliseconds(25))
            }
        }
    }
}
