import ChardClient

/// What workers share about ``MessageToken``s, if their broker does not drop duplicates itself.
package protocol TokenStore: Sendable {
    /// Claims a message for one of its copies. Returns false if that copy is a duplicate.
    ///
    /// - Parameter key: Names the message.
    func claim(_ token: MessageToken, of key: String) async throws -> Bool
    /// What `claim` would return now. It changes nothing.
    func mayClaim(_ token: MessageToken, of key: String) async throws -> Bool

    /// Records the names that a worker has given to messages without a token, by their keys. Each must be forgotten when
    /// the broker has its message's acknowledgement, because a later message may be identical.
    func assign(_ names: [(key: String, name: String)]) async throws
    /// Removes the record, unless it is younger than `age`.
    func takeName(of key: String, olderThan age: Duration) async throws -> AssignedName
    /// Does nothing if an identical message has replaced the record.
    func forget(_ name: String, of key: String) async throws
}

/// The result of taking the name that a worker has given to a message.
package enum AssignedName: Sendable, Hashable {
    case missing
    /// Its worker may be about to forget it.
    case recent
    case taken(String)
}

/// The rules of ``TokenStore`` in memory.
package struct TokenTable: Sendable {
    /// The newest claims are kept, and as many before them.
    package static let generation = 50_000

    private var claims: [String: MessageToken] = [:]
    private var earlierClaims: [String: MessageToken] = [:]
    private var names: [String: (name: String, time: Int)] = [:]

    package init() {}

    package mutating func claim(_ token: MessageToken, of key: String) -> Bool {
        guard let holder = token.claiming(from: claims[key] ?? earlierClaims[key]) else { return false }
        if claims.count >= Self.generation { earlierClaims = exchange(&claims, with: [:]) }
        claims[key] = holder
        return true
    }

    package func mayClaim(_ token: MessageToken, of key: String) -> Bool {
        token.claiming(from: claims[key] ?? earlierClaims[key]) != nil
    }

    /// - Parameter now: In milliseconds.
    package mutating func assign(_ new: [(key: String, name: String)], now: Int) {
        if names.count >= Self.generation { names = [:] }
        for (key, name) in new { names[key] = (name, now) }
    }

    package mutating func takeName(of key: String, olderThan age: Duration, now: Int) -> AssignedName {
        guard let (name, time) = names[key], now - time < Receipt.lifetime * 1000 else { return .missing }
        guard .milliseconds(now - time) >= age else { return .recent }
        names[key] = nil
        return .taken(name)
    }

    package mutating func forget(_ name: String, of key: String) { if names[key]?.name == name { names[key] = nil } }
}
