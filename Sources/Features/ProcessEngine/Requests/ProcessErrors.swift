/// No process has this ID, or it has not started yet.
package struct ProcessMissing: Error, Sendable, Hashable, CustomStringConvertible {
    package var id: String

    package init(id: String) { self.id = id }

    package var description: String { "there is no process \(id)" }
}

/// A start used the ID of a process with a different name, project or input.
public struct ProcessConflict: Error, Sendable, Hashable, CustomStringConvertible {
    /// The ID that is in use.
    public var id: String
    /// What differs: `name`, `project` or `input`.
    public var difference: String

    public var description: String {
        "process \(id) already exists with a different \(difference); use another ID to start a new process"
    }
}
