package typealias RedisDenialHandler = @Sendable (RedisError) -> Void

/// A command that the user's ACL rules do not allow. Redis does not say which key or channel it has denied, so this finds
/// the missing rule from the command.
package struct RedisDenial: Sendable {
    /// The server's error with the missing rule. Its code is `NOPERM`, also for a command inside a script.
    package let error: RedisServerError
    /// False for commands such as INFO, which Chard can do without.
    let hasKeys: Bool

    /// Nil for another kind of error.
    ///
    /// - Parameter commands: The batch that has failed, in RESP.
    package init?(_ failure: RedisBatchReply.Failure, in commands: [UInt8]) {
        guard Self.isDenial(failure.error) else { return nil }
        let all = RESPReader.commands(in: commands)
        guard all.indices.contains(failure.index) else { return nil }
        self.init(failure.error, command: all[failure.index])
    }

    init(_ error: RedisServerError, command: [ArraySlice<UInt8>]) {
        let words = command.map { String(decoding: $0.prefix(Self.maxPatternBytes), as: UTF8.self) }
        let name = words.first?.uppercased() ?? ""
        let keys = Self.keys(of: name, arguments: words.dropFirst())
        let message = Self.withoutScriptPosition(error.message)
        let advice =
            if error.code == "NOPERM" {
                "missing permission: \(Self.missingRule(message: message, command: name, keys: keys))"
            } else {
                "Redis names the missing permission in ACL LOG"
            }
        self.error = RedisServerError(code: "NOPERM", message: "\(Self.withoutKeyName(message)) (\(advice))")
        hasKeys = !keys.isEmpty
    }

    static func isDenial(_ error: RedisServerError) -> Bool {
        error.code == "NOPERM" || ["ACL failure", "executing the script can't"].contains(where: error.message.contains)
    }

    /// How much of a key is examined for a pattern.
    private static let maxPatternBytes = 200

    /// The keys or channels that a command names, as far as they matter for a rule.
    private static func keys(of name: String, arguments: ArraySlice<String>) -> ArraySlice<String> {
        if name == "EVAL" || name == "EVALSHA" {
            // The arguments are the script, the number of keys, and the keys.
            let keyCount = arguments.dropFirst().first.flatMap { Int($0) } ?? 0
            return arguments.dropFirst(2).prefix(max(0, keyCount))
        }
        let isKeyless = RedisCommand.keyless.contains(name) || name == "PUBSUB"
        return isKeyless ? [] : arguments.prefix(1)
    }

    /// The ACL rule that would allow the command, or several of which one is missing.
    private static func missingRule(message: String, command: String, keys: ArraySlice<String>) -> String {
        guard deniesKeyOrChannel(message) else {
            // Redis quotes the command, together with its subcommand if it has one.
            let quotedCommand = message.split(separator: "'").dropFirst().first
            return "+\(quotedCommand ?? command.lowercased()[...])"
        }
        let sigil = message.contains("channel") ? "&" : "~"
        let rules = Set(keys.map { sigil + pattern(for: $0) })
        return rules.sorted().joined(separator: " or ")
    }

    /// A pattern ends at the first separator, so that it has no ID and no argument of a task.
    private static func pattern(for key: String) -> String {
        guard let end = key.firstIndex(where: { "-:*".contains($0) }) else { return key + "*" }
        let start = key[end] == "*" ? key[..<end] : key[...end]
        return start + "*"
    }

    private static func deniesKeyOrChannel(_ message: String) -> Bool { message.contains("to access") }

    /// The error of a script ends with its digest and line.
    private static func withoutScriptPosition(_ message: String) -> String {
        guard let position = message.ranges(of: " script: ").last else { return message }
        return String(message[..<position.lowerBound])
    }

    /// Some versions quote the whole key, which would make each task's error a new one.
    private static func withoutKeyName(_ message: String) -> String {
        guard deniesKeyOrChannel(message), let quoted = message.firstRange(of: " the '") else { return message }
        return message[..<quoted.lowerBound] + (message.hasSuffix("channel") ? " a channel" : " a key")
    }
}
