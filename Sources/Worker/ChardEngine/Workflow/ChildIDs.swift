import CeleryProtocol

/// Ids for the tasks that a run causes: the same ones each time the run is repeated.
///
/// A worker may die after it has published what follows and before its message is acknowledged; the copy of the message
/// then publishes the same ids again, so that whoever runs them can tell that they are the same tasks.
struct ChildIDs {
    private let seed: String
    private var count = 0

    init(of message: TaskMessage) {
        seed = "\(Self.call(message.id)).\(MessageIdentity.portableText(of: message))"
    }

    /// For the errbacks of a task that has failed. They are apart from what its success causes: a task that failed may
    /// succeed when it is repeated.
    init(ofErrbacks id: String, retries: Int = 0) { seed = "errbacks.\(Self.call(id)).\(retries)" }

    /// What another call under a chosen id causes are other tasks, though a repetition of this one cannot be told from it.
    private static func call(_ id: String) -> String { TaskID.isUnique(id) ? id : "\(id).\(TaskID.make())" }

    /// For what a chord's completion causes, whichever of its parts comes last.
    init(ofChord group: String) { seed = "chord.\(group)" }

    mutating func next() -> String {
        count += 1
        return TaskID.named("\(seed).\(count)")
    }
}
