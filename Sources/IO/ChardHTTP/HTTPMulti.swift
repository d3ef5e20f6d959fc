import CChardCurl
import ChardIO
import Foundation

/// The libcurl multi handle: all HTTP requests of the process, and the pool of idle connections.
///
/// libcurl reports which sockets it waits for, and epoll which are ready, at a cost that does not grow with their number.
final class HTTPMulti: ReactorSource {
    private let engine: HTTPEngine
    private let poller = chard_poller()
    /// Nil after an idle period, which closes all connections.
    private var multi: UnsafeMutableRawPointer?
    private var handles: [ObjectIdentifier: HTTPHandle] = [:]
    /// The requests that wait for a host lookup.
    private var lookups: [String: [HTTPHandle]] = [:]
    /// The requests whose tasks have fallen behind since libcurl was called.
    private var behind: [HTTPHandle] = []
    /// The deadline of libcurl's timer.
    private var due = MonotonicTime.distantFuture
    private var lastEnd = MonotonicTime.now

    /// The limit on idle connections, and how long they are kept without any request.
    private static let mostResting = 256
    private static let longestRest = Duration.seconds(60)

    /// Must be created on the thread that uses it.
    init(_ engine: HTTPEngine) {
        self.engine = engine
        precondition(poller >= 0, "cannot create an epoll: errno \(errno)")
        CurlTransfer.prepare()
    }

    // MARK: ReactorSource

    var interest: ReactorInterest? { ReactorInterest(descriptor: poller, events: .read) }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        for order in engine.takeOrders() { obey(order) }
        if ready.contains(.read) { useSockets() }
        if due <= .now {
            due = .distantFuture
            run(CURL_SOCKET_TIMEOUT, 0)
        }
        return min(due, rest(now))
    }

    func shutDown() {
        for handle in handles.values { end(handle, .failure(CancellationError())) }
        close()
    }

    /// Closes the pooled connections after an idle period.
    ///
    /// - Returns: When to check again.
    private func rest(_ now: MonotonicTime) -> MonotonicTime {
        guard multi != nil, handles.isEmpty else { return .distantFuture }
        let end = lastEnd.advanced(by: Self.longestRest)
        guard end <= now else { return end }
        close()
        return .distantFuture
    }

    private func close() {
        if let multi { curl_multi_cleanup(multi) }
        multi = nil
        due = .distantFuture
    }

    // MARK: Orders

    private func obey(_ order: HTTPEngine.Order) {
        switch order {
        case .start(let transfer):
            do {
                let handle = try HTTPHandle(transfer) { [unowned self] in behind.append($0) }
                handles[ObjectIdentifier(transfer)] = handle
                add(handle)
            } catch {
                transfer.finish(.failure(error))
            }
        case .resume(let transfer):
            if let handle = handles[ObjectIdentifier(transfer)] { curl_easy_pause(handle.easy, CURLPAUSE_CONT) }
        case .end(let transfer):
            if let handle = handles[ObjectIdentifier(transfer)] { end(handle, .failure(CancellationError())) }
        case .found(let host, let result):
            for handle in lookups.removeValue(forKey: host) ?? [] { resume(handle, result) }
        }
    }

    private func add(_ handle: HTTPHandle) {
        let multi = multi ?? open()
        self.multi = multi
        curl_multi_add_handle(multi, handle.easy)
    }

    private func open() -> UnsafeMutableRawPointer {
        guard let multi = curl_multi_init() else { preconditionFailure("out of memory") }
        chard_curl_on_events(
            multi,
            Unmanaged.passUnretained(self).toOpaque(),
            { _, socket, what, context, _ in
                chard_poller_watch(HTTPMulti.at(context).poller, socket, what)
                return 0
            },
            { _, milliseconds, context in
                let wait = Duration.milliseconds(milliseconds)
                HTTPMulti.at(context).due = milliseconds < 0 ? .distantFuture : .now.advanced(by: wait)
                return 0
            }
        )
        return multi
    }

    private static func at(_ context: UnsafeMutableRawPointer?) -> HTTPMulti {
        Unmanaged.fromOpaque(context!).takeUnretainedValue()
    }

    private func end(_ handle: HTTPHandle, _ result: Result<Void, any Error>) {
        if let multi { curl_multi_remove_handle(multi, handle.easy) }
        handles[ObjectIdentifier(handle.transfer)] = nil
        handle.transfer.finish(result)
        lastEnd = .now
    }

    // MARK: libcurl

    private func useSockets() {
        var what: Int32 = 0
        // The limit lets new orders be handled in between.
        for _ in 0..<256 {
            let socket = chard_poller_next(poller, &what)
            guard socket >= 0 else { return }
            run(socket, what)
        }
    }

    /// Lets libcurl make progress.
    private func run(_ socket: Int32, _ what: Int32) {
        guard let multi else { return }
        var count: Int32 = 0
        // libcurl counts busy connections too.
        chard_curl_keep(multi, handles.count + Self.mostResting)
        curl_multi_socket_action(multi, socket, what, &count)
        // If paused inside a callback, libcurl would buffer and decompress all that it has read.
        for handle in behind { curl_easy_pause(handle.easy, CURLPAUSE_RECV) }
        behind = []
        while let message = curl_multi_info_read(multi, &count)?.pointee {
            let handle = HTTPHandle.at(chard_curl_context(message.easy_handle))
            if handle.needsAddresses {
                curl_multi_remove_handle(multi, handle.easy)
                lookUp(handle)
            } else {
                end(handle, handle.result(message.data.result))
            }
        }
    }

    // MARK: Addresses

    /// One lookup thread for each host, shared by all of its requests.
    private func lookUp(_ handle: HTTPHandle) {
        let host = handle.peer.host
        lookups[host, default: []].append(handle)
        guard lookups[host]?.count == 1 else { return }
        let thread = Thread { [engine] in
            engine.post(.found(host, Result { () throws(LookupFailure) in try HostResolver.addresses(of: host) }))
        }
        thread.name = "chard-lookup"
        thread.start()
    }

    private func resume(_ handle: HTTPHandle, _ result: Result<[String], LookupFailure>) {
        guard handles[ObjectIdentifier(handle.transfer)] != nil else { return }
        do {
            handle.use(try result.get())
            add(handle)
        } catch {
            end(handle, .failure(HTTPCall.Failure.unreachable(error.reason)))
        }
    }
}
