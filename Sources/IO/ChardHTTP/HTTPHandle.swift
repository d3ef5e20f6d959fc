import CChardCurl
import ChardIO
import Foundation

/// One request's libcurl handle and callbacks.
///
/// It belongs to the thread of `HTTPMulti`, which keeps it as long as libcurl may call back.
final class HTTPHandle {
    let curl: CurlTransfer
    let transfer: HTTPTransfer
    let url: URL
    /// The proxy to use, or nil for a direct connection.
    let proxy: HTTPProxy?
    /// Whether the transfer was aborted because the host must be resolved first.
    private(set) var needsAddresses = false
    private var hasAddresses = false
    private var head = HTTPHead()
    private(set) var hasHead = false
    private var wasSent = false
    private let onBufferFull: (HTTPHandle) -> Void

    /// - Parameter onBufferFull: Called when the reading task falls behind, so that the transfer must be paused.
    /// - Throws: `Failure.invalid` for a request that cannot be sent.
    init(_ transfer: HTTPTransfer, onBufferFull: @escaping (HTTPHandle) -> Void) throws(HTTPCall.Failure) {
        url = try transfer.call.checkedURL()
        let isProxied = transfer.call.socket == nil && transfer.call.proxy?.isUsed(for: url.server.host) == true
        proxy = isProxied ? transfer.call.proxy : nil
        guard let curl = CurlTransfer() else { throw .unreachable("out of memory") }
        self.curl = curl
        self.transfer = transfer
        self.onBufferFull = onBufferFull
        try setOptions(transfer.call)
        installCallbacks()
    }

    private func installCallbacks() {
        let context = Unmanaged.passUnretained(self).toOpaque()
        chard_curl_on_answer(
            easy,
            context,
            { line, _, count, context in
                HTTPHandle.fromContext(context).receiveHeaderLine(.init(start: line, count: count))
            },
            { bytes, _, count, context in
                HTTPHandle.fromContext(context).receiveBody(.init(start: bytes, count: count))
            }
        )
        // The following callbacks abort the transfer by returning 1.
        chard_curl_on_request(easy, context) { context, _, _, _, _ in
            HTTPHandle.fromContext(context).allowSending() ? 0 : 1
        }
        if !HostResolver.isNumeric(proxy?.server.host ?? transfer.call.address ?? url.server.host) {
            chard_curl_on_lookup(easy, context) { _, _, context in
                HTTPHandle.fromContext(context).allowLookup() ? 0 : 1
            }
        }
    }

    /// The server that the connection goes to.
    var peer: ServerAddress { proxy?.server ?? url.server }

    /// libcurl's easy handle.
    var easy: UnsafeMutableRawPointer { curl.pointer }

    /// The handle that was passed to libcurl as a callback's context.
    static func fromContext(_ context: UnsafeMutableRawPointer?) -> HTTPHandle {
        Unmanaged.fromOpaque(context!).takeUnretainedValue()
    }

    // MARK: Addresses

    /// Denies libcurl's own lookup until `HTTPMulti` has resolved the host.
    ///
    /// libcurl would start a thread for each request, and wait for it when the request is cancelled.
    private func allowLookup() -> Bool {
        needsAddresses = !hasAddresses
        return hasAddresses
    }

    /// Supplies the host's addresses, so that the request can start again. libcurl briefly caches them for other
    /// requests.
    func use(_ addresses: [String]) {
        needsAddresses = false
        hasAddresses = true
        // libcurl does not accept addresses with a zone ID.
        let usable = addresses.filter { !$0.contains("%") }.joined(separator: ",")
        if !usable.isEmpty { curl.set(CURLOPT_RESOLVE, ["+\(peer.host):\(peer.port):\(usable)"]) }
    }

    // MARK: Callbacks

    /// Denies a second attempt of a request that is not idempotent.
    ///
    /// When a reused connection is broken, libcurl sends the request again. The server may have acted on the first one,
    /// so only a caller who knows that it is safe may retry.
    private func allowSending() -> Bool {
        let isFirstAttempt = !wasSent
        wasSent = true
        transfer.call.onSend?()
        return isFirstAttempt || !["POST", "PATCH"].contains(transfer.call.method)
    }

    private func receiveHeaderLine(_ line: UnsafeRawBufferPointer) -> Int {
        // Trailers arrive here too.
        if !hasHead, head.add(line) {
            hasHead = true
            transfer.begin(head)
        }
        return line.count
    }

    private func receiveBody(_ bytes: UnsafeRawBufferPointer) -> Int {
        switch transfer.add(bytes) {
        case .proceed:
            return bytes.count
        case .pause:
            onBufferFull(self)
            return bytes.count
        case .stop:
            // Returning anything but the byte count aborts the transfer.
            return -1
        }
    }
}
