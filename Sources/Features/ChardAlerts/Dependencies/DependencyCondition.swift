import ChardMonitorModel

/// The result of one check.
package struct DependencyCondition: Sendable, Hashable {
    package enum State: String, Sendable, CaseIterable {
        case ok
        /// Tasks still run.
        case degraded
        /// It responds, but cannot do its work.
        case failing
        case unreachable
        case unknown
        /// Not shown anywhere.
        case unused

        package var isDown: Bool { self == .failing || self == .unreachable }
    }

    package var state: State
    /// A few words for the strip, such as "read-only".
    package var summary: String
    /// One sentence for the headline and the alert. nil: there is no problem, or a finding already reports it.
    package var problem: String?
    /// The reason and the fix.
    package var advice = ""
    /// False for something that the monitor never checks. Unlike `unknown`, it does not affect the headline or an alert.
    package var isChecked = true

    package static func ok(_ summary: String = "OK") -> Self { Self(state: .ok, summary: summary) }

    package static func degraded(_ summary: String, _ problem: String? = nil, advice: String = "") -> Self {
        Self(state: .degraded, summary: summary, problem: problem, advice: advice)
    }

    package static func failing(_ summary: String, _ problem: String? = nil, advice: String = "") -> Self {
        Self(state: .failing, summary: summary, problem: problem, advice: advice)
    }

    package static func unreachable(_ problem: String, advice: String) -> Self {
        Self(state: .unreachable, summary: "not responding", problem: problem, advice: advice)
    }

    package static func unknown(_ reason: String) -> Self { Self(state: .unknown, summary: "unknown", advice: reason) }

    package static func unchecked(_ summary: String, reason: String) -> Self {
        Self(state: .ok, summary: summary, advice: reason, isChecked: false)
    }

    package static let unused = Self(state: .unused, summary: "")

    /// The start of an advice that quotes an error.
    package static func reason(_ error: any Error) -> String {
        let text = Format.short("\(error)", 300)
        return "Reason: \(text)\(text.hasSuffix("?") || text.hasSuffix(".") ? "" : ".")"
    }
}
