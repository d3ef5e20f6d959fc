import ChardIO

/// The task or durable process whose end a webhook reports.
struct WebhookSubject: Sendable, Hashable, CustomStringConvertible {
    enum Kind: String, Sendable {
        case task
        case process
    }

    let kind: Kind
    let id: String

    init(_ kind: Kind, _ id: String) {
        self.kind = kind
        self.id = id
    }

    /// Parses the form of `member`.
    init?(member: String) {
        let parts = member.split(ascii: ":", maxSplits: 1)
        guard parts.count == 2, let kind = Kind(rawValue: String(parts[0])) else { return nil }
        self.init(kind, String(parts[1]))
    }

    /// The subject as a member of the sorted sets in Redis.
    var member: String { "\(kind.rawValue):\(id)" }

    /// The `webhook-id` header, which is the same in every attempt.
    var messageID: String { "\(kind.rawValue)_\(id)" }

    var description: String { "\(kind.rawValue) \(id)" }
}
