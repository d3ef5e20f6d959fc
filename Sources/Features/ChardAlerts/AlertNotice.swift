import ChardMonitorModel
import Foundation

/// What is told at once: all alerts that began or ended in one look.
package struct AlertNotice: Sendable, Hashable, Codable {
    /// Alerts of a kind that are listed at most; of more, their number is told.
    static let maxListed = 50

    /// The same however often it is told, so that whoever gets it twice can know.
    package var id = UUID().uuidString
    /// Seconds since 1970.
    package var time: Double
    package private(set) var fired: [FiringAlert] = []
    private(set) var firedCount = 0
    package private(set) var resolved: [PastAlert] = []
    private(set) var resolvedCount = 0
    /// Of the page Alerts; nil: nobody told us our address.
    package var link: String?
    /// Whose alerts they are; nil: there is only one.
    package var broker: String?
    /// It is only to see whether it arrives.
    var isTest = false

    init(time: Double, fired: [FiringAlert], resolved: [PastAlert]) {
        self.time = time
        (self.fired, firedCount) = (Array(fired.prefix(Self.maxListed)), fired.count)
        (self.resolved, resolvedCount) = (Array(resolved.prefix(Self.maxListed)), resolved.count)
    }

    /// A test.
    init(testAt time: Double) {
        self.init(time: time, fired: [], resolved: [])
        isTest = true
    }

    package var isEmpty: Bool { fired.isEmpty && resolved.isEmpty && !isTest }

    /// One line: what it is about.
    package var title: String {
        "\(broker.map { "Chard, \($0)" } ?? "Chard"): \(summary)"
    }

    private var summary: String {
        if isTest { return "test notification" }
        return switch (firedCount, resolvedCount) {
        case (1, 0): fired[0].text
        case (0, 1): "resolved: \(resolved[0].text)"
        case (let fired, 0): "\(fired) alerts"
        case (0, let resolved): "\(resolved) alerts resolved"
        case (let fired, let resolved): "\(Format.number(fired, "new alert")), \(resolved) resolved"
        }
    }

    /// For people, a line for each alert; plain text.
    package var lines: [String] {
        var lines: [String] = []
        if isTest { lines.append("This is a test. Alerts will arrive here.") }
        for alert in fired {
            lines.append("\("\(alert.severity)".uppercased()) \(alert.rule): \(alert.text); \(alert.advice)")
        }
        for alert in resolved {
            let lasted = Format.duration(max(0, alert.resolved - alert.fired))
            lines.append("RESOLVED \(alert.rule): \(alert.text) (lasted \(lasted))")
        }
        if more > 0 { lines.append("and \(Format.count(more)) more") }
        if let link { lines.append(link) }
        return lines
    }

    /// Alerts that are not listed.
    package var more: Int { firedCount + resolvedCount - fired.count - resolved.count }
}
