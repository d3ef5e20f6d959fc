import CeleryProtocol

/// The type of an error, which `catch` and `no_retry` select. A task's error has the class of its exception.
package struct ErrorType: Sendable, Hashable, ExpressibleByStringLiteral {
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
    var preventsRetries: Bool { name == Self.depthLimit.name || name == Self.cancelled.name }

    /// Whether the error's class or one of its bases has this name. A name without a module stands for the class of
    /// any module.
    private func isInstance(of className: String) -> Bool {
        ([name] + bases).contains { ".\($0)".hasSuffix(".\(className)") }
    }
}

// MARK: Patterns

extension ErrorType {
    /// The pattern of `catch` that matches every error.
    static let wildcardPattern = "*"

    /// Whether a pattern of `catch` or `no_retry` selects an error. Only the wildcard selects one without a type.
    package static func matches(_ type: Self?, _ pattern: String) -> Bool {
        if pattern == wildcardPattern { return true }
        return type?.isInstance(of: pattern) ?? false
    }
}
