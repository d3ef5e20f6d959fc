/// Why a page can't be shown, in words for the person who asked for it.
package enum PageError: Error, Sendable, Hashable {
    /// There is no such thing. With what may be done about it.
    case notFound(String)
    case badRequest(String)
    /// A server that the page needs does not answer.
    case unavailable(String)

    package var text: String {
        switch self {
        case .notFound(let text), .badRequest(let text), .unavailable(let text): text
        }
    }
}
