import CeleryWorker
import ChardHTTP
import ChardIO
import Foundation

/// Fetches a URL for a task, piece by piece, within bounds; errors are Python's exceptions.
///
/// Memory stays at one piece, whatever the size. Redirects are followed to http and https only.
struct HTTPDownload: Sendable {
    /// The most bytes that are read.
    var maxBytes = 1 << 30
    /// For all of it, from the connection to the last byte.
    var timeout: Duration = .seconds(120)
    var client = HTTPClientSettings()

    /// The longest time without a byte.
    private static let silence = Duration.seconds(30)

    /// Folds the body into `initial`; each piece is some bytes, in order.
    ///
    /// Throws an `ExceptionRecord` (ValueError, OSError or TimeoutError), or `CancellationError`.
    func reduce<Value: Sendable>(
        _ url: String,
        into initial: Value,
        _ add: @escaping @Sendable (inout Value, [UInt8]) -> Void
    ) async throws -> Value {
        let shown = try Self.checked(url)
        var call = HTTPCall(method: "GET", url: url, headers: [], body: [], timeout: timeout, maxBytes: maxBytes)
        call.connectTimeout = .seconds(5)
        call.followsRedirects = true
        call.use(client)
        // Bytes are handed on as they were sent.
        call.isUnpacked = false
        do {
            let (answer, value) = try await call.reduce(into: initial, silence: Self.silence) { add(&$0, $1) }
            guard (200..<300).contains(answer.status) else {
                let reason = "HTTP \(answer.status) \(answer.reason)"
                throw ExceptionRecord.builtin("OSError", "fetching \(shown): \(reason)")
            }
            return value
        } catch let failure as HTTPCall.Failure {
            throw error(failure, shown)
        }
    }

    private func error(_ failure: HTTPCall.Failure, _ shown: String) -> ExceptionRecord {
        switch failure {
        case .timedOut:
            let limits = "not finished within \(timeout), or no data received for \(Self.silence)"
            return .builtin("TimeoutError", "fetching \(shown): \(limits)")
        case .tooLarge: return .valueError("fetching \(shown): the response exceeds the limit of \(maxBytes) bytes")
        case .unreachable(let reason), .invalid(let reason):
            return .builtin("OSError", "fetching \(shown): \(reason)")
        }
    }

    /// The URL as it may be shown, without user, password and query.
    private static func checked(_ url: String) throws(ExceptionRecord) -> String {
        guard let parts = URLComponents(string: url), let host = parts.host, !host.isEmpty,
            ["http", "https"].contains(parts.scheme?.lowercased())
        else { throw .valueError("url must be an http:// or https:// URL with a host; files are not supported") }
        var shown = URLComponents()
        shown.scheme = parts.scheme
        shown.host = host
        shown.port = parts.port
        shown.path = parts.path
        return shown.string ?? host
    }
}
