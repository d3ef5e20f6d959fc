import CChardCurl
import ChardIO

extension HTTPHandle {
    /// The result of the transfer, with a readable reason if it failed.
    func result(_ code: CURLcode) -> Result<Void, any Error> {
        code == CURLE_OK && hasHead ? .success(()) : .failure(failure(code))
    }

    private func failure(_ code: CURLcode) -> HTTPCall.Failure {
        switch code {
        case CURLE_OPERATION_TIMEDOUT: return .timedOut
        case CURLE_BAD_CONTENT_ENCODING: return .unreachable("the response cannot be decompressed")
        case CURLE_UNSUPPORTED_PROTOCOL, CURLE_WEIRD_SERVER_REPLY: return .unreachable("the response is not HTTP")
        default:
            let reason = curl.reason(code, host: url.server.host)
            guard let proxy else { return .unreachable(reason) }
            return .unreachable("\(reason), through the proxy \(proxy)")
        }
    }
}

extension HTTPCall.Failure: CustomStringConvertible {
    static let closed = HTTPCall.Failure.unreachable(CurlTransfer.closed)

    package var description: String {
        switch self {
        case .timedOut: "the request timed out"
        case .tooLarge: "the response is too large"
        case .unreachable(let reason), .invalid(let reason): reason
        }
    }
}
