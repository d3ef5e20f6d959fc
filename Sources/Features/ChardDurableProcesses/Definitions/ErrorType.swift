import CeleryProtocol

/// The type of an error, which `catch` and `no_retry` select. A task's error has the class of its exception.
package struct ErrorType: Sendable, Hashable, ExpressibleByStringLiteral {
    /// The pattern that matches every error.
    package static let any = "*"
    package static let timeout: Self = "Timeout"
    package static let rejected: Self = "Rejected"
    package static let expression: Self = "ExpressionError"
    package static let loopLimit: Self = "LoopLimit"
    package static let depthLimit: Self = "DepthLimit"
    package static let failed: Self = "Failed"
    package static let cancelled: Self = "Cancelled"
    package static let lost: Self = "Lost"

    /// The error's class, as `module.Class` or `Class`.
    package let name: String
    /// The names of its base classes, as far as they are known.
    package let bases: [String]

    package init(name: String, bases: [String] = []) {
        self.name = name
        self.bases = bases
    }

    package init(stringLiteral name: String) { self.init(name: name) }

    /// Reads a stored name and a stored list of bases, which earlier releases do not write.
    package init?(stored name: CeleryValue?, bases: CeleryValue?) {
        guard let name = name?.stringValue else { return nil }
        self.init(name: name, bases: bases?.arrayValue?.compactMap(\.stringValue) ?? [])
    }

    /// The type of a task's exception, from its class and base classes. Even if the worker has reported no bases, the
    /// type is an `Exception`.
    package init?(ofTask classes: [String]) {
        guard let name = classes.first else { return nil }
        let root = "builtins.Exception"
        var bases = Array(classes.dropFirst())
        if !classes.contains(root) { bases.append(root) }
        self.init(name: name, bases: bases)
    }

    /// The bases as they are stored, or nil if there are none.
    package var storedBases: CeleryValue? { bases.isEmpty ? .none : .array(bases.map(CeleryValue.string)) }

    /// Whether a step is not retried after this error, whatever its `retries` are.
    static func isFinal(_ type: Self?) -> Bool { type?.name == depthLimit.name || type?.name == cancelled.name }

    /// Whether the error's class or one of its bases matches. A pattern without a module matches the class of any
    /// module.
    package static func matches(_ type: Self?, _ pattern: String) -> Bool {
        if pattern == any { return true }
        guard let type else { return false }
        return ([type.name] + type.bases).contains { ".\($0)".hasSuffix(".\(pattern)") }
    }
}
