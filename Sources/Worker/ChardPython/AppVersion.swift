import CeleryProtocol
import Foundation

/// Chooses the version that a worker reports for its app.
package struct AppVersion: Sendable, Hashable {
    /// The variables that release tools and hosting platforms set, in the order of preference.
    private static let variables = [
        "SENTRY_RELEASE", "DD_VERSION", resourceAttributes, "APP_VERSION", "GIT_SHA", "GIT_COMMIT", "SOURCE_VERSION",
        "HEROKU_BUILD_COMMIT", "HEROKU_SLUG_COMMIT", "RENDER_GIT_COMMIT", "RAILWAY_GIT_COMMIT_SHA", "K_REVISION",
    ]
    private static let resourceAttributes = "OTEL_RESOURCE_ATTRIBUTES"
    private static let maxLength = 100

    /// The app's `chard_app_version`.
    private let setting: String?
    /// A hash of the app's task modules.
    private let fingerprint: String?

    /// - Parameter code: The report of `python/chard_worker/_launcher/code_version.py`, or nil without a Python app.
    package init(_ code: CeleryValue? = nil) {
        setting = code?["version"]?.stringValue
        fingerprint = code?["fingerprint"]?.stringValue
    }

    /// The first version that is set: in the app's settings, in a variable, or else the fingerprint.
    package func resolved(in environment: [String: String]) -> String? {
        let releases = Self.variables.map { name in
            name == Self.resourceAttributes ? environment[name].flatMap(Self.serviceVersion) : environment[name]
        }
        let candidates = [setting, environment["CHARD_APP_VERSION"]] + releases + [fingerprint]
        return candidates.compactMap { $0.flatMap(Self.cleaned) }.first
    }

    /// The text as one line of limited length, or nil if it is blank.
    private static func cleaned(_ text: String) -> String? {
        let scalars = text.unicodeScalars.map { $0.value < 0x20 ? " " : $0 }
        let printable = String(String.UnicodeScalarView(scalars))
        let line = printable.split(separator: " ").joined(separator: " ")
        return line.isEmpty ? nil : String(String.UnicodeScalarView(line.unicodeScalars.prefix(maxLength)))
    }

    /// Reads `service.version` from attributes of the form `key=value,key=value`, with percent-encoded values.
    private static func serviceVersion(_ attributes: String) -> String? {
        let pairs = attributes.split(separator: ",").map { $0.split(separator: "=", maxSplits: 1) }
        let pair = pairs.last { $0.count == 2 && cleaned(String($0[0])) == "service.version" }
        guard let value = pair?[1] else { return nil }
        return value.removingPercentEncoding ?? String(value)
    }
}
