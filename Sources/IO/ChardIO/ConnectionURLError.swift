/// A connection URL that can't be used: what is wrong with it and how to mend it.
///
/// Neither `description` nor any field carries a password.
public struct ConnectionURLError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The URL with its password masked, as far as it could be read.
    public let url: String
    /// What is wrong and what would be right, in one line.
    public let reason: String

    package init(url: String, reason: String) {
        self.url = URLParts.masked(url)
        self.reason = reason
    }

    /// The error for a list of URLs in which a separator has split a user name or password, or nil if none has.
    ///
    /// It replaces the errors of the single pieces, which would print parts of the password.
    package static func splitLogin(in list: String, at separators: String) -> ConnectionURLError? {
        let pieces = list.split(omittingEmptySubsequences: false, whereSeparator: separators.contains)
        guard let tail = pieces.dropFirst().first(where: { $0.contains("@") && !$0.contains("://") }) else { return nil }
        let mark = String(list[list.index(before: tail.startIndex)])
        return ConnectionURLError(
            url: list,
            reason: "\"\(mark)\" inside the user name or password must be written \(URLParts.encode(mark))"
        )
    }

    public var description: String { "\(url): \(reason)" }
}
