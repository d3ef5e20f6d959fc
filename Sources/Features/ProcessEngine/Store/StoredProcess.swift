import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// A process as its row and its events describe it.
struct StoredProcess: Sendable {
    /// The state after one row of events, and what decides when the next snapshot is due.
    struct Progress: Sendable {
        var state = ProcessState()
        /// The number and the time of the last row of events.
        var events = 0
        var time = 0
        /// The number of the last row that the snapshot includes.
        var snapshot = 0
        /// Bytes of the snapshot, and of the events since.
        var snapshotSize = 0
        var backlogSize = 0
    }

    /// A process with fewer bytes of events than this keeps its first snapshot.
    private static let smallBacklog = 4 << 10

    /// The key of the process's row, a UUID.
    let key: String
    /// The user's ID, if it differs from the key.
    let label: String?
    let name: String
    var version: SemanticVersion
    var project: String?
    /// Whether the end is stored in the result backend under `displayID`.
    var replies = false
    /// The JSON of the process's `ProcessCaller`s. It is not parsed, because only a start and the end need it.
    var callers: [UInt8]?
    var progress = Progress()

    var displayID: String { label ?? key }
    var state: ProcessState { progress.state }
    /// Whether the process has no row yet.
    var isNew: Bool { progress.events == 0 }

    init(key: String, id: String, name: String, version: SemanticVersion) {
        self.key = key
        label = id == key ? nil : id
        self.name = name
        self.version = version
    }

    /// Counts one more row of events.
    ///
    /// A snapshot is taken when the events since the last one are as large as it is. Its cost for each event is then
    /// constant, however large the state is.
    ///
    /// - Returns: The snapshot, if one is due.
    mutating func advance(by bytes: Int, at time: Int) -> [UInt8]? {
        let isFirst = isNew
        progress.events += 1
        progress.time = time
        progress.backlogSize += bytes
        guard isFirst || progress.backlogSize >= max(progress.snapshotSize, Self.smallBacklog) else { return nil }

        let text = StoredJSON.bytes(state.json)
        progress.snapshot = progress.events
        progress.snapshotSize = text.count
        progress.backlogSize = 0
        return text
    }

    /// Reads a row of events.
    static func events(_ bytes: [UInt8]) throws -> [ProcessEvent] {
        try (StoredJSON.parse(bytes).arrayValue ?? []).map { item in
            guard let event = ProcessEvent(json: item) else { throw ProcessRefusal.laterVersion("an event") }
            return event
        }
    }
}

extension ProcessRefusal {
    /// The error for data that this version cannot read.
    static func laterVersion(_ subject: String) -> ProcessRefusal {
        ProcessRefusal("\(subject) was stored by a later version of Chard; upgrade this program")
    }
}

extension ProcessState {
    /// Whether the state lacks its `started` event. Release a8a5932 stored such a process if a signal overtook its
    /// start.
    var hasLostItsStart: Bool { started == 0 }

    /// Whether a definition of the first language has completed although its output could not be evaluated.
    package var completedWithoutOutput: Bool {
        status == .completed && reason != nil && output.isNull && outputArtifact == nil
    }
}
