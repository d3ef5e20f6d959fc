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
    /// Nil for a direct connection.
    let proxy: HTTPProxy?
    /// Whether it was stopped because the host must be resolved first.
    private(set) var needsAddresses = false
    private var hasAddresses = false
    private var head = HTTPHead()
    private(set) var hasHead = false
    private var wasSent = false
    private let hold: (HTTPHandle) -> Void

    /// - Parameter hold: Called when the reading task falls behind.
    /// - Throws: `Failure.invalid` for a request that cannot be sent.
    init(_ transfer: HTTPTransfer, hold: @escaping (HTTPHandle) -> Void) throws(HTTPCall.Failure) {
        url = try transfer.call.checkedURL()
        let isProxied = transfer.call.socket == nil && transfer.call.proxy?.isUsed(for: url.server.host) == true
        proxy = isProxied ? transfer.call.proxy : nil
        guard let curl = CurlTransfer() else { throw .unreachable("out of memory") }
        self.curl = curl
        self.transfer = transfer
        self.hold = hold
        try setOptions(transfer.call)
        let context = Unmanaged.passUnretained(self).toOpaque()
        chard_curl_on_answer(
            easy,
            context,
            { line, _, count, context in HTTPHandle.at(context).takeLine(.init(start: line, count: count)) },
            { bytes, _, count, context in HTTPHandle.at(context).takeBody(.init(start: bytes, count: count)) }
        )
        chard_curl_on_request(easy, context) { context, _, _, _, _ in HTTPHandle.at(context).mayBeSent ? 0 : 1 }
        if !HostResolver.isNumeric(proxy?.server.host ?? transfer.call.address ?? url.server.host) {
            chard_curl_on_lookup(easy, context) { _, _, context in HTTPHandle.at(context).mayLookUp ? 0 : 1 }
        }
    }

    /// The server that the connection goes to.
    var peer: ServerAddress { proxy?.server ?? url.server }

    var easy: UnsafeMutableRawPointer { curl.pointer }

    /// The handle that was passed to libcurl as a callback's context.
    static func at(_ context: UnsafeMutableRawPointer?) -> HTTPHandle {
        Unmanaged.fromOpaque(context!).takeUnretainedValue()
    }

    // MARK: Addresses

    /// libcurl would start a thread for each request, and wait for it when the request is cancelled.
    private var mayLookUp: Bool {
        needsAddresses = !hasAddresses
        return hasAddresses
    }

    /// Allows the request to start again. libcurl briefly caches the addresses for other requests too.
    func use(_ addresses: [String]) {
        needsAddresses = false
        hasAddresses = true
        // libcurl does not accept addresses with a zone ID.
        let usable = addresses.filter { !$0.contains("%") }.joined(separator: ",")
        if !usable.isEmpty { curl.set(CURLOPT_RESOLVE, ["+\(peer.host):\(peer.port):\(usable)"]) }
    }

    // MARK: Callbacks

    /// When a reused connection is broken, libcurl sends the request again. The server may have acted on the first one,
    /// so only callers who know that it is safe may retry.
    private var mayBeSent: Bool {
        defer { wasSent = true }
        return !wasSent || !["POST", "PATCH"].contains(transfer.call.method)
    }

    private func takeLine(_ line: UnsafeRawBufferPointer) -> Int {
        // Trailers arrive here too.
        if !hasHead, head.add(line) {
            hasHead = true
            transfer.begin(head)
        }
        return line.count
    }

    private func takeBody(_ bytes: UnsafeRawBufferPointer) -> Int {
        switch transfer.add(bytes) {
        case .on: return bytes.count
        case .hold:
            hold(self)
            return bytes.count
        // Returning anything but the byte count aborts the transfer.
        case .stop: return -1
        }
    }
}
