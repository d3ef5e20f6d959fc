import ChardIO

/// The line of a task with a throttle, fairness or a named concurrency limit, or that needs a server's turn.
///
/// It has the keys of all the task's rules. So a message waits in one line only, and its call acquires all that it needs.
package struct KeyedLine: Sendable, Hashable {
    /// A rule's name and the task's key under it.
    package struct Scope: Sendable, Hashable {
        package var name: String
        /// `argument=value`, separated by commas.
        package var key: String

        package init(name: String, key: String) {
            self.name = name
            self.key = key
        }

        /// The same for all tasks that share the rule, whatever they call its arguments.
        package var shared: Scope { Scope(name: name, key: KeyedLine.values(of: key)) }
    }

    /// Nil if only fairness or a server's turn applies. Tasks of all names then share the line.
    package var task: String?
    /// The scope of the concurrency limit. Its name is empty for the task's own limit.
    package var limit: Scope?
    package var throttle: Scope?
    /// The key of its fairness.
    package var fair: String?
    /// Delayed tasks that are due have a line of their own, which takes turns with the key's backlog.
    package var isDue = false
    /// Each priority has a line of its own, so that every worker knows which goes first. See `PriorityScale`.
    package var rank: Int?
    /// What its tasks need a server's turn for, such as `model llama3:latest`.
    package var server: String?

    package init() {}

    package var isOnlyFair: Bool { task == nil && server == nil }

    /// The line under which the slots of its concurrency limit are stored.
    package var slots: FlowLine? {
        guard let limit else { return nil }
        return limit.name.isEmpty
            ? .limit(task: task ?? "", key: limit.key) : .limit(task: limit.name, key: limit.shared.key)
    }

    /// What workers mark in the `ThrottleStore` while the rate limit or the slots of that line refuse tasks.
    package static func refusals(of resource: FlowLine) -> Scope { Scope(name: "\t\(resource.text)", key: "") }

    /// Paused while an ordered task waits after `Throttled`.
    package static func delay(ofTask id: String) -> Scope { Scope(name: "\tdelay\t\(id)", key: "") }

    /// The values of a key from `FlowArguments.sharedKey`.
    package static func values(of key: String) -> String {
        let values = key.split(ascii: ",").map { argument in
            Substring(argument.utf8.drop { $0 != UInt8(ascii: "=") }.dropFirst())
        }
        return values.joined(separator: ",")
    }

    /// Eight fields with tabs between them. A key has a `+` before it, because it may be empty.
    ///
    /// The server follows the rank after a space, so that a worker of 0.4.0 still finds the line's messages.
    var text: String {
        func field(forKey key: String?) -> String { key.map { "+" + $0 } ?? "" }

        let fields: [String] = [
            task ?? "",
            limit?.name ?? "",
            field(forKey: limit?.key),
            throttle?.name ?? "",
            field(forKey: throttle?.key),
            field(forKey: fair),
            isDue ? "due" : "",
            (rank.map(String.init) ?? "") + (server.map { " " + $0 } ?? ""),
        ]
        return fields.joined(separator: "\t")
    }

    init?(_ text: Substring) {
        let parts = text.split(separator: "\t", omittingEmptySubsequences: false)
        guard parts.count == 8 else { return nil }
        func key(_ index: Int) -> String? { parts[index].isEmpty ? nil : String(parts[index].dropFirst()) }
        task = parts[0].isEmpty ? nil : String(parts[0])
        limit = key(2).map { Scope(name: String(parts[1]), key: $0) }
        throttle = key(4).map { Scope(name: String(parts[3]), key: $0) }
        fair = key(5)
        isDue = !parts[6].isEmpty
        let digits = parts[7].utf8.prefix { $0 != UInt8(ascii: " ") }
        rank = Int(Substring(digits))
        let rest = parts[7].utf8.dropFirst(digits.count + 1)
        server = rest.isEmpty ? nil : String(Substring(rest))
    }
}
