import ChardIO

/// A worker process, as the owner of the records of its running tasks. See `RunRecordStore`.
package struct RunHolder: Sendable, Hashable {
    private static let separator: Character = "/"

    /// A random part, and then the node name, which a restarted worker may use again.
    package let name: String
    /// How long its records outlive their last renewal.
    package let lease: Duration

    package init(nodename: String, lease: Duration) {
        // A tab would end the name inside the name of a record.
        name = "\(String(RandomWords.pair().0, radix: 36))\(Self.separator)\(nodename.replacing("\t", with: " "))"
        self.lease = lease
    }

    package static func nodename(of name: String) -> String { String(name.drop { $0 != separator }.dropFirst()) }
}
