import CeleryProtocol

/// The type of an error, which `catch` and `no_retry` select. A task's error has the class of its exception.
package struct ErrorType: Sendable, Hashable, ExpressibleByStringLiteral {
    package static let any = "*"
    package static let timeout: Self = "Timeout"
    package static let rejected: Self = "Rejected"
    package static let expression: Self = "ExpressionError"
    package static let loopLimit: Self = "LoopLimit"
    package static let depthLimit: Self = "DepthLimit"
    package static let failed: Self = "Failed"
    package static let cancelled: Self = "Cancelled"
    package static let lost: Self = "Lost"

    /// `module.Class` or `Class`.
    package let name: String
    /// The names of its base classes, as far as they are known.
    package let bases: [String]

    package init(name: String, bases: [String] = []) { (self.name, self.bases) = (name, bases) }

    package init(stringLiteral name: String) { self.init(name: name) }

    /// Reads a stored name and a stored list of bases, which earlier releases do not write.
    package init?(stored name: CeleryValue?, bases: CeleryValue?) {
        guard let name = name?.stringValue else { return nil }
        self.init(name: name, bases: bases?.arrayValue?.compactMap(\.stringValue) ?? [])
    }

    /// The exception of a task. Even if its worker has reported no bases, it is an `Exception`.
    package init?(ofTask classes: [String]) {
        guard let name = classes.first else { return nil }
        let root = "builtins.Exception"
        self.init(name: name, bases: Array(classes.dropFirst()) + (classes.contains(root) ? [] : [root]))
    }

    /// nil if there are none.
    package var storedBases: CeleryValue? { bases.isEmpty ? .none : .array(bases.map(CeleryValue.string)) }

    /// Whether a step is not retried after this error, whatever its `retries` are.
    static func isFinal(_ type: Self?) -> Bool { type?.name == depthLimit.name || type?.name == cancelled.name }

    /// A pattern without a module matches the class of any module.
    package static func matches(_ type: Self?, _ pattern: String) -> Bool {
        pattern == any || type.map { [$0.name] + $0.bases }?.contains { ".\($0)".hasSuffix(".\(pattern)") } == true
    }
}
