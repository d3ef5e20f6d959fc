import CChardCurl
import CChardOpenSSL
import Foundation

extension CurlTransfer {
    static let closed = "the server closed the connection before the response was complete"

    /// A readable reason why the transfer failed.
    package func reason(_ code: CURLcode, host: String) -> String {
        switch code {
        case CURLE_COULDNT_CONNECT where chard_curl_errno(pointer) != 0:
            String(cString: strerror(chard_curl_errno(pointer)))
        // A proxy has refused the tunnel.
        case CURLE_RECV_ERROR where errorMessage.contains("CONNECT"): errorMessage
        case CURLE_SSL_CONNECT_ERROR, CURLE_SEND_ERROR, CURLE_RECV_ERROR: brokenConnectionReason
        // libcurl accepts a truncated response.
        case CURLE_OK, CURLE_GOT_NOTHING, CURLE_PARTIAL_FILE, CURLE_ABORTED_BY_CALLBACK: Self.closed
        case CURLE_PEER_FAILED_VERIFICATION: verificationFailureReason(host: host)
        default: errorMessage.isEmpty ? String(cString: curl_easy_strerror(code)) : errorMessage
        }
    }

    private var brokenConnectionReason: String {
        // OpenSSL's errors look like "error:0A00010B:SSL routines::wrong version number, errno 0".
        if let start = errorMessage.range(of: "SSL routines::")?.upperBound {
            let reason = errorMessage[start...].prefix { $0 != "," }
            return reason == "unexpected eof while reading" ? Self.closed : "TLS error: \(reason)"
        }
        // Any other errno may be left over from an unreachable address of the same host.
        return chard_curl_errno(pointer) == ECONNRESET ? String(cString: strerror(ECONNRESET)) : Self.closed
    }

    private func verificationFailureReason(host: String) -> String {
        let verifyResult = chard_curl_verdict(pointer)
        // The verification result covers only the server, and this may be a proxy's certificate.
        if verifyResult <= Int(X509_V_ERR_UNSPECIFIED),
            let start = errorMessage.range(of: "certificate problem: ")?.upperBound
        {
            return "the certificate is not trusted: \(errorMessage[start...])"
        }
        // libcurl compares the names itself. OpenSSL's result is then either success or its initial value.
        guard ![Int(X509_V_OK), Int(X509_V_ERR_UNSPECIFIED)].contains(verifyResult) else {
            return "the certificate is not valid for \(host)"
        }
        return "the certificate is not trusted: \(String(cString: X509_verify_cert_error_string(verifyResult)))"
    }
}
