import CeleryProtocol
import OrderedCollections

/// Content-addressed storage for large values. Events and states hold only the ID.
package protocol ArtifactStorage {
    /// Stores a value if it is large.
    ///
    /// - Parameter count: How many such values a state may hold.
    /// - Returns: The artifact's ID if the value is large, or nil if it stays inline.
    func keep(_ value: CeleryValue, among count: Int) -> String?

    /// A stored value. It is null until it has been loaded, and results computed from that null are discarded.
    func value(_ id: String) -> CeleryValue
}

extension ProcessState {
    var usesArtifacts: Bool { !artifacts.isEmpty }

    /// The IDs of all artifacts that are needed to continue.
    package var artifacts: Set<String> {
        var ids = Set([inputArtifact, outputArtifact].compactMap(\.self))
        for step in steps.values {
            for case let id? in [step.job.artifact, step.list?.artifact, step.previous?.artifact] { ids.insert(id) }
            ids.formUnion(step.items.lazy.compactMap(\.artifact))
        }
        return ids.union(formerJobs.values.compactMap(\.state.artifact))
    }
}

/// Marks data that refers to artifacts, so that older versions do not read it as having no value.
enum ArtifactMark {
    private static let mark = "+"

    static func add(to text: String, if isMarked: Bool) -> String { isMarked ? text + mark : text }

    static func strip(_ text: String) -> String { text.hasSuffix(mark) ? String(text.dropLast()) : text }
}
