import ChardDeadLetters
import ChardMonitorModel

extension DeadOrder.Selection {
    /// `key` names one, `group` a group; neither: all.
    init(_ form: ActionForm) {
        if let key = form.value("key") {
            self = .one(key)
        } else if let group = form.value("group") {
            self = .group(group)
        } else {
            self = .all
        }
    }

    /// For the audit log.
    var text: String {
        switch self {
        case .all: "all"
        case .group(let fingerprint): "group \(fingerprint)"
        case .one(let key): "message \(key)"
        case .matching: "some"
        }
    }

    var isMany: Bool { if case .one = self { false } else { true } }
}

extension DeadOrder {
    /// For the audit log.
    var details: String { selection.text + (rate.map { ", \(Format.rate($0))" } ?? "") }
}

extension DeadJob {
    /// What the person who began it is told.
    func outcome() throws(PageError) -> String {
        let progress = progress
        guard !progress.isRunning else { return "In progress: \(line) This page shows the job's progress." }
        if let problem = progress.problem { throw .unavailable("\(line) No messages were lost. \(problem)") }
        if progress.done == 0, progress.refused > 0 { throw .unavailable(line) }
        if progress.done == 0, progress.skipped.count > 0 { throw .badRequest(line) }
        if progress.done == 0 { throw .notFound("No matching message was found in \(order.queue).") }
        return line
    }
}
