import ChardServices
import Logging
import Synchronization

/// Another worker has this name, so each control command would reach only one of the two.
struct NodeNameTaken: Error, CustomStringConvertible {
    let nodename: String

    var description: String {
        """
        starting the worker: a node named \(nodename) is already using this process mailbox; shut down the other \
        node, or give each node a unique name with -n
        """
    }
}

extension WorkerCore {
    /// How long the check waits for the first connection.
    private static let timeout = Duration.seconds(5)

    /// Whether another worker may have the same name. On Redis, Celery allows that. Partitions are assigned by name, so
    /// their workers may not.
    var mayShareName: Bool {
        !celery.broker.capabilities.contains(.celeryConsumers) && !configuration.consumesPartitions
    }

    /// Throws if a running worker has the same name, as Celery does. Call it before anything is consumed.
    ///
    /// The broker keeps a dead worker's mailbox for a few heartbeats. That worker does not reply, so its successor can
    /// start.
    func ensureNameIsFree() async throws {
        guard configuration.worker.remoteControl else { return }
        await changes.wait(atMost: Self.timeout) {
            control.inbox.load(ordering: .acquiring) != .untried || shutdown.hasBegun
        }
        guard control.inbox.load(ordering: .acquiring) == .taken else { return }
        let options = ControlClient.Options(to: [nodename], timeout: .seconds(1))
        let replies = try? await celery.control.broadcast("ping", options)
        // If the mailbox has become free meanwhile, the reply is this worker's own.
        guard let replies, !replies.isEmpty, control.inbox.load(ordering: .acquiring) == .taken else { return }
        control.leavesSilently.store(true, ordering: .relaxed)
        throw NodeNameTaken(nodename: nodename)
    }
}
