import CeleryWorker
import ChardMonitorModel

/// Something that an operator does: a form that posts to `/actions/<name>`, or one of Flower's API calls.
///
/// It is done by `ActionRunner` only, which checks role and read-only mode and writes the audit log, whatever its end.
protocol Action: Sendable {
    /// E.g. `queue-purge`; the path is `/actions/queue-purge`.
    static var name: String { get }

    /// Whether doing it twice can run a task twice, so that a double click must count once.
    static var runsTasks: Bool { get }

    /// Reads the form. Throws `PageError.badRequest` with what is missing or wrong.
    init(_ form: ActionForm) throws(PageError)

    /// What it is about, for the audit log: a queue, a worker, a task's id.
    var subject: String { get }

    /// What else the audit log keeps; never argument values or secrets.
    var details: String { get }

    /// Whether somebody may do it at all; what it is about may ask for more.
    static func isFor(_ identity: Identity) -> Bool

    /// Finds what it is about, where the form names it by a search: the audit log tells it, whatever comes of the deed.
    mutating func prepare(_ monitor: Monitor) async throws

    /// Does it. Returns one line for the person: what happened.
    func run(_ monitor: Monitor, as identity: Identity) async throws -> String
}

extension Action {
    static var runsTasks: Bool { false }

    var details: String { "" }

    static func isFor(_ identity: Identity) -> Bool { identity.role >= .operator_ }

    func prepare(_ monitor: Monitor) {}

    /// What is refused of what somebody has typed is told him; the monitor has not failed.
    func tellingRefusals(_ work: () async throws -> String) async throws -> String {
        do { return try await work() } catch let error where error is ConfigurationError || error is CeleryError {
            throw PageError.badRequest("\(error)")
        }
    }
}

/// A posted form's fields.
struct ActionForm: Sendable {
    var fields: [(key: String, value: String)]

    init(_ fields: [(key: String, value: String)]) { self.fields = fields }

    func value(_ key: String) -> String? { fields.last { $0.key == key && !$0.value.isEmpty }?.value }

    func values(_ key: String) -> [String] { fields.filter { $0.key == key && !$0.value.isEmpty }.map(\.value) }

    func text(_ key: String) throws(PageError) -> String {
        guard let value = value(key) else { throw .badRequest("the \(key) field is required") }
        return value
    }

    func integer(_ key: String, in range: ClosedRange<Int>) throws(PageError) -> Int {
        let text = try text(key)
        guard let value = Int(text), range.contains(value) else {
            throw .badRequest("\(key) must be an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }
}
