import ChardRedis

/// Records that an operator has sent a task again, so that a retry in the monitor and a requeue of the task's dead
/// letter do not both run it. The command line cannot read the monitor's history.
package struct ResendMarks: Sendable {
    package struct Mark: Sendable, Hashable {
        package enum Kind: String, Sendable {
            /// The task was sent under a new ID.
            case retry
            case requeue
        }

        package var kind: Kind
        /// Seconds since 1970.
        package var time: Double

        package init(_ kind: Kind, at time: Double) {
            self.kind = kind
            self.time = time
        }

        fileprivate init?(text: String) {
            let parts = text.split(separator: " ").map(String.init)
            guard parts.count == 2, let kind = Kind(rawValue: parts[0]), let time = Double(parts[1]) else { return nil }
            self.init(kind, at: time)
        }

        fileprivate var text: String { "\(kind.rawValue) \(time)" }
    }

    private static let lifetime = Duration.seconds(30 * 86_400)
    private static let swapScript = LuaLibrary.client.script(PackageResources.value_swap_lua)

    private let store: RedisResults

    package init(_ store: RedisResults) { self.store = store }

    private func key(_ id: String) -> String { "\(store.commands.prefix)chard-resent-\(id)" }

    package func mark(of id: String) async throws -> Mark? {
        try await store.client.send(RedisCommand("GET", key: key(id))).text.flatMap(Mark.init(text:))
    }

    /// Replaces a task's mark. Returns false if somebody else has changed it since it was read as `expected`.
    @discardableResult
    package func swap(_ id: String, from expected: Mark?, to new: Mark?) async throws -> Bool {
        let arguments: [any RedisArgument] = [expected?.text ?? "", new?.text ?? "", Self.lifetime.milliseconds]
        return try await store.client.evaluate(Self.swapScript, keys: [key(id)], arguments: arguments).integer == 1
    }
}

extension Celery {
    /// Nil without Redis.
    package var resendMarks: ResendMarks? { store.map(ResendMarks.init) }
}
