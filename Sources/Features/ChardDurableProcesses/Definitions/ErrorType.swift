/// The types of errors that `catch` and `no_retry` select. A task's error has the type of its exception.
package enum ErrorType {
    package static let any = "*"
    package static let timeout = "Timeout"
    package static let rejected = "Rejected"
    package static let expression = "ExpressionError"
    package static let loopLimit = "LoopLimit"
    package static let depthLimit = "DepthLimit"
    package static let failed = "Failed"
    package static let cancelled = "Cancelled"
    package static let lost = "Lost"

    /// Whether a step is not retried after this error, whatever its `retries` are.
    static func isFinal(_ type: String?) -> Bool { type == depthLimit || type == cancelled }

    /// A pattern without a module matches the class of any module.
    package static func matches(_ type: String?, _ pattern: String) -> Bool {
        pattern == any || type == pattern || type?.hasSuffix(".\(pattern)") == true
    }
}
