import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import ChardStores

/// Records whether a `once` step in doubt took effect.
struct ResolveStep: Action {
    static let name = "once-resolve"

    private let id: String
    /// The step's result as JSON, or nil if the step had no effect.
    private let result: [UInt8]?
    private var step: DoubtfulStep?
    private(set) var subject: String

    /// The details for the audit log. They omit the result, which may contain secrets.
    var details: String { result == nil ? "not done" : "done" }

    init(_ form: ActionForm) throws(PageError) {
        id = try form.text("id")
        subject = id
        switch try form.text("outcome") {
        case "not-done": result = nil
        case "done":
            let json = Array(try form.text("result").utf8)
            do {
                _ = try JSONParser.parse(json)
            } catch {
                throw .badRequest("the result must be JSON, with strings in double quotes; use null for no result")
            }
            result = json
        default: throw .badRequest("outcome must be done or not-done")
        }
    }

    mutating func prepare(_ monitor: Monitor) async throws {
        step = try await monitor.doubts.refresh(monitor.celery).first { $0.id == id }
        if let step { subject = monitor.redacted(step).title }
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard let step, try await monitor.celery.onceStore?.resolve(step, answer: result) == true else {
            throw PageError.notFound("the step is no longer in doubt, and was not changed; reload the page")
        }
        _ = try? await monitor.doubts.refresh(monitor.celery)
        return "Resolved the step \(subject) as \(details). If its task has failed, retry it."
    }
}
