import Logging
import Synchronization

/// Why a worker does not start: what is meant for its name would reach one of the two at a time.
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
    /// How long the first connection may take before the worker begins without an answer.
    private static let patience = Duration.seconds(5)

    /// Refuses to start beside a living worker of the same name, as Celery does. To be called before anything is consumed.
    ///
    /// The broker also keeps the mailbox for a worker that has lost its machine or its network, for some heartbeats. That one does
    /// not answer, and its successor must not wait for it.
    func ensureNameIsFree() async throws {
        guard configuration.worker.remoteControl else { return }
        let end = ContinuousClock.now + Self.patience
        while control.inbox.load(ordering: .acquiring) == .untried, ContinuousClock.now < end, !shutdown.hasBegun {
            try? await Task.sleep(for: .milliseconds(2))
        }
        guard control.inbox.load(ordering: .acquiring) == .taken else { return }
        let options = ControlClient.Options(to: [nodename], timeout: .seconds(1))
        let replies = try? await celery.control.broadcast("ping", options)
        // It may have been free since, and then it was this worker that answered.
        guard let replies, !replies.isEmpty, control.inbox.load(ordering: .acquiring) == .taken else { return }
        control.leavesSilently.store(true, ordering: .relaxed)
        throw NodeNameTaken(nodename: nodename)
    }
}
