import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// What the workers say, just before a retry, about the tasks to retry.
struct RetryCheck: Sendable {
    /// A worker that has one of the tasks.
    struct Holder: Sendable {
        var worker: String
        /// The task's state in that worker: `active`, `reserved` or `scheduled`.
        var state: String
    }

    /// The workers that have each task, by task ID.
    var holders: [String: [Holder]] = [:]
    /// The names of the workers that have replied.
    var replied: Set<String> = []
    /// Why the workers could not be asked.
    var problem: String?

    /// What the monitor knows about a task whose outcome no worker has reported.
    struct Doubt: Sendable {
        /// The worker that last had the task.
        var worker: String
        /// The workers that are online, or silent but still connected to the broker.
        var connected: Set<String>
        /// Whether the operator has confirmed that `worker` has stopped.
        var isStopConfirmed: Bool
    }

    /// Adds a worker's reply to `query_task`.
    fileprivate mutating func add(_ reply: CeleryValue, from worker: String) {
        guard let tasks = Inspector.map(reply) else { return }
        replied.insert(worker)
        for (id, task) in tasks {
            // In Celery, `ready` means that the task has ended.
            guard let state = task.arrayValue?.first?.stringValue, state != "ready" else { continue }
            holders[id, default: []].append(Holder(worker: worker, state: state))
        }
    }

    /// Why a retry would run the task twice. Nil if nothing suggests that.
    ///
    /// - Parameter doubt: Nil if the task has certainly ended.
    func objection(to id: String, doubt: Doubt?) -> String? {
        // Workers also list revoked tasks that they will discard.
        if let holder = holders[id]?.first(where: { $0.state == "active" || doubt != nil }) {
            return "\(holder.worker) \(holder.state == "active" ? "is running" : "is about to run") it, "
                + "so a retry would run it twice."
        }
        guard let doubt else { return nil }
        if let problem { return "It may still be running, and the workers cannot be asked: \(problem)" }
        if let silent = doubt.connected.subtracting(replied).min() {
            return "It may still be running: \(silent) is connected but did not reply. Try again later."
        }
        guard !replied.contains(doubt.worker), !doubt.isStopConfirmed else { return nil }
        return "It may still be running: \(doubt.worker) did not reply. Check that the worker has stopped, and confirm "
            + "that on the task's page (stopped=yes in the API)."
    }
}

extension Monitor {
    /// Asks the workers whether they have any of these tasks.
    ///
    /// - Parameter asksAll: Whether to wait for workers that the monitor does not know to be online.
    func checkRetries(of ids: [String], asksAll: Bool) async -> RetryCheck {
        let online = fleet.workers.filter(\.isAlive).map(\.name)
        var check = RetryCheck(problem: inspector.refusal)
        guard check.problem == nil, asksAll || !online.isEmpty, !ids.isEmpty else { return check }
        do {
            // This avoids `inspect`, which would keep only one reply from workers that share a name.
            let replies = try await celery.control.broadcast(
                "query_task",
                arguments: ["ids": .array(ids.map { .string($0) })],
                ControlClient.Options(timeout: Inspector.patience, limit: asksAll ? nil : online.count)
            )
            for reply in replies { check.add(reply.value, from: reply.node) }
        } catch {
            check.problem = "\(error)"
        }
        return check
    }

    /// The tasks that at least one worker acknowledges late. The result is empty if the workers cannot be asked.
    func lateAcknowledgedTasks() async -> Set<String> {
        let replies = try? await celery.inspect(timeout: Inspector.patience).registered("acks_late", builtins: true)
        let lines = (replies ?? [:]).values.flatMap { Inspector.list($0) ?? [] }.compactMap(\.stringValue)
        return Set(lines.compactMap(RegisteredLine.init).filter { $0.acksLate == true }.map(\.name))
    }

    /// The workers that are online, or silent but still connected to the broker.
    var connectedWorkers: Set<String> {
        let workers = fleet.workers
        let silent = SilentWorkers(workers: workers, reports: inspector.known, broker: broker.picture)
        return silent.busy.union(workers.filter(\.isAlive).map(\.name))
    }
}
