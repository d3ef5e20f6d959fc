import ChardAIClients
import Foundation

/// Why there is no answer. The description is one line for the person who asked.
package enum InferenceError: Error, Sendable, Hashable {
    /// The settings name no instance.
    case noInstances
    /// No instance has the model, or the settings do not allow it. `known`: which there are.
    case unknownModel(String, known: [String])
    /// The request can't be right: its options, its messages, its size.
    case invalid(String)
    /// The prompt exceeds `max_prompt`.
    case promptTooLarge(bytes: Int, limit: Int)
    /// An instance found the request wrong.
    case refused(instance: String, message: String)
    /// An instance rejects the API key, or the account's quota is exhausted.
    case denied(instance: String, reason: String)
    /// Every instance that has the model failed or is unavailable; another attempt may succeed.
    ///
    /// - Parameter retryAfter: When, if all of them say so.
    case unavailable(model: String, reason: String, retryAfter: Duration?)
}

extension InferenceError {
    /// Whether the same request may succeed later.
    package var isRetriable: Bool {
        if case .unavailable = self { true } else { false }
    }

    /// Whether an instance rejected the request's content.
    var isRefusal: Bool {
        if case .refused = self { true } else { false }
    }

    /// Whether an instance rejected the input as too long for the model's context.
    var isTooLong: Bool {
        if case .refused(_, let message) = self { ModelServerError.meansTooLong(message) } else { false }
    }

    /// Starts the message of a rejection with status 413, for which each proxy has its own text.
    static let bodyTooLarge = "the request is too large"

    /// Whether the request exceeds a limit that a shorter history may stay within.
    var exceedsLimit: Bool {
        switch self {
        case .promptTooLarge: true
        case .refused(_, let message): isTooLong || Self.otherLimits.contains(where: message.lowercased().contains)
        default: false
        }
    }

    private static let otherLimits = [
        bodyTooLarge, "prompt is too long", "too many tokens", "too many messages", "too many images",
        "image(s) may be", "request too large",
    ]
}

extension InferenceError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .noInstances:
            "no model server is configured; add one to queues.yaml: inference: {instances: [http://localhost:11434]}"
        case .unknownModel(let name, let known):
            "unknown model \"\(name)\"; "
                + (known.isEmpty ? "none is available" : "available: \(known.sorted().joined(separator: ", "))")
        case .invalid(let reason): reason
        case .promptTooLarge(let bytes, let limit):
            "the prompt has \(bytes) bytes, more than the \(limit) that max_prompt allows"
        case .refused(let instance, let message): "\(instance) rejected the request: \(message)"
        case .denied(let instance, let reason): "\(instance): \(reason)"
        case .unavailable(let model, let reason, _): "no instance can serve model \"\(model)\" now: \(reason)"
        }
    }
}
