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
        let words = command.map { String(decoding: $0.prefix(Self.longestPattern), as: UTF8.self) }
        let name = words.first?.uppercased() ?? ""
        let keys = Self.keys(of: name, arguments: words.dropFirst())
        // The error of a script ends with its digest and line.
        let reason = error.message.ranges(of: " script: ").last.map { error.message[..<$0.lowerBound] }
        let message = String(reason ?? error.message[...])
        let advice =
            if error.code != "NOPERM" {
                "Redis names the missing permission in ACL LOG"
            } else if message.contains("to access") {
                "missing permission: \(Self.rules(message.contains("channel") ? "&" : "~", for: keys))"
            } else {
                "missing permission: +\(message.split(separator: "'").dropFirst().first ?? name.lowercased()[...])"
            }
        self.error = RedisServerError(code: "NOPERM", message: "\(Self.withoutName(message)) (\(advice))")
        hasKeys = !keys.isEmpty
    }

    static func isDenial(_ error: RedisServerError) -> Bool {
        error.code == "NOPERM" || ["ACL failure", "executing the script can't"].contains(where: error.message.contains)
    }

    private static let longestPattern = 200

    private static func keys(of name: String, arguments: ArraySlice<String>) -> ArraySlice<String> {
        if name == "EVAL" || name == "EVALSHA" {
            return arguments.dropFirst(2).prefix(max(0, Int(arguments.dropFirst().first ?? "") ?? 0))
        }
        return arguments.prefix(RedisCommand.keyless.contains(name) || name == "PUBSUB" ? 0 : 1)
    }

    /// A pattern ends at the first separator, so that it has no ID and no argument of a task.
    private static func rules(_ mark: String, for keys: ArraySlice<String>) -> String {
        let patterns = keys.map { key in
            let end = key.firstIndex { $0 == "-" || $0 == ":" || $0 == "*" }
            return mark + (end.map { key[$0] == "*" ? key[..<$0] : key[...$0] } ?? key[...]) + "*"
        }
        return Set(patterns).sorted().joined(separator: " or ")
    }

    /// Some versions quote the whole key, which would make each task's error a new one.
    private static func withoutName(_ message: String) -> String {
        guard message.contains("to access"), let quoted = message.firstRange(of: " the '") else { return message }
        return message[..<quoted.lowerBound] + (message.hasSuffix("channel") ? " a channel" : " a key")
    }
}
