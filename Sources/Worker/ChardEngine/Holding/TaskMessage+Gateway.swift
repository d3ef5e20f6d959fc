package import CeleryProtocol
import ChardStores
import OrderedCollections

extension TaskMessage {
    /// The ID of the gateway's task that this message does the work of: its own, or that of the task which it replaces.
    ///
    /// A replacement's last step takes over the task's ID, so the chain or chord of each earlier step names that ID.
    /// The tasks that a task merely sends have the same root, but do not lead to it.
    package var gatewayTaskID: String? {
        if SendAttempt.guards(id) { return id }
        guard let rootID, SendAttempt.guards(rootID) else { return nil }
        guard !isOpaque else { return replacedTaskNesting > 0 ? rootID : nil }
        guard let embed = try? body.embed else { return nil }
        let later = embed.chain + (embed.chord.map { [$0] } ?? [])
        return later.contains { Self.containsTask(rootID, in: $0.celeryValue) } ? rootID : nil
    }

    /// Whether a signature, or one that is nested in it, has this task ID.
    private static func containsTask(_ id: String, in value: CeleryValue) -> Bool {
        if let items = value.arrayValue { return items.contains { containsTask(id, in: $0) } }
        guard let map = value.mapValue else { return false }
        return map["options"]?["task_id"]?.stringValue == id || map.values.contains { containsTask(id, in: $0) }
    }
}
