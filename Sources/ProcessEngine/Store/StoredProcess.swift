import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// A process as its row has it, and what a transition makes of it.
struct StoredProcess: Sendable {
    /// States up to this size are stored with each transition; of larger ones the events tell what came since.
    private static let smallState = 16 << 10
    private static let snapshotEvery = 16

    let id: String
    let name: String
    let version: SemanticVersion
    var project: String?
    /// Whether somebody waits for the result under the process's id.
    var replies = false
    var state = ProcessState()
    /// The number of the last row of events, and of the one that the stored state is up to.
    var events = 0
    var snapshot = 0
    var isNew = false

    static let columns = "id::text, name, version, project, replies, events, snapshot, state::text"

    init(id: String, name: String, version: SemanticVersion) {
        (self.id, self.name, self.version) = (id, name, version)
        isNew = true
    }

    init(_ row: PostgresRow) throws {
        id = try row.text(0)
        name = try row.text(1)
        let text = try row.text(2)
        guard let version = SemanticVersion(text),
            let state = ProcessState(json: try JSONParser.parse(try row.bytes(7)))
        else {
            throw ProcessRefusal("process \(id) was stored by a later version of Chard")
        }
        (self.version, self.state) = (version, state)
        (project, replies, events, snapshot) = (
            try row.nullableText(3), try row.bool(4), try row.int(5), try row.int(6)
        )
    }

    /// Counts one more transition.
    ///
    /// - Returns: The state's text, when it is to be stored with it.
    mutating func advance() -> [UInt8]? {
        events += 1
        let text = JSONWriter.bytes(state.json)
        guard isNew || text.count <= Self.smallState || events - snapshot >= Self.snapshotEvery || state.status.isOver
        else { return nil }
        snapshot = events
        return text
    }

    /// Reads a row of events.
    static func events(_ bytes: [UInt8], at time: Int) throws -> [(event: ProcessEvent, time: Int)] {
        let items = try JSONParser.parse(bytes).arrayValue ?? []
        return try items.map { item in
            guard let event = ProcessEvent(json: item) else {
                throw ProcessRefusal("an event was stored by a later version of Chard")
            }
            return (event, time)
        }
    }
}
