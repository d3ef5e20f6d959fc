import ChardMonitorModel

/// The result of one check of a dependency.
package struct DependencyCondition: Sendable, Hashable {
    package enum State: String, Sendable, CaseIterable {
        case ok
        /// The dependency has a problem, but tasks still run.
        case degraded
        /// The dependency responds, but cannot do its work.
        case failing
        case unreachable
        case unknown
        /// Nothing uses the dependency, so it is not shown anywhere.
        case unused

        package var isDown: Bool { self == .failing || self == .unreachable }
    }

    package var state: State
    /// A few words for the strip, such as "read-only".
    package var summary: String
    /// One sentence for the headline and the alert. It is nil if there is no problem, or if a finding already reports
    /// it.
    package var problem: String?
    /// The reason and the fix.
    package var advice = ""
    /// False for something that the monitor never checks. Unlike `unknown`, it does not affect the headline or an
    /// alert.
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

    /// The first sentence of advice that quotes an error.
    package static func reason(_ error: any Error) -> String {
        let text = Format.short("\(error)", 300)
        let hasPunctuation = text.hasSuffix("?") || text.hasSuffix(".")
        return "Reason: \(text)\(hasPunctuation ? "" : ".")"
    }
}
