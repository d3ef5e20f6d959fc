import CChardCurl
import ChardIO
import Foundation

/// All HTTP requests of the process at libcurl, and the connections that are kept for the next ones.
///
/// libcurl tells for which sockets it waits; epoll tells which are ready, at the same cost for one and for thousands.
final class HTTPMulti: ReactorSource {
    private let engine: HTTPEngine
    private let poller = chard_poller()
    /// libcurl's; nil, and with it all connections closed, when there were no requests for a while.
    private var multi: UnsafeMutableRawPointer?
    private var handles: [ObjectIdentifier: HTTPHandle] = [:]
    /// Those that wait for the addresses of a host.
    private var lookups: [String: [HTTPHandle]] = [:]
    /// Those whose tasks have fallen behind since libcurl was called.
    private var behind: [HTTPHandle] = []
    /// When libcurl wants to be called at the latest.
    private var due = MonotonicTime.distantFuture
    private var lastEnd = MonotonicTime.now

    /// How many connections are kept that are not in use, and for how long when none is.
    private static let mostResting = 256
    private static let longestRest = Duration.seconds(60)

    /// To be made on the thread that will use it.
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

    /// Closes the kept connections when they were not used for long.
    ///
    /// - Returns: When to look again.
    private func rest(_ now: MonotonicTime) -> MonotonicTime {
        guard multi != nil, handles.isEmpty else { return .distantFuture }
        let end = lastEnd.advanced(by: Self.longestRest)
        guard end <= now else { return end }
        close()
        return .distantFuture
    }

    private func close() {
        if let multi { curl_multi_cleanup(multi) }
        (multi, due) = (nil, .distantFuture)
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
        // Then it is the turn of orders again.
        for _ in 0..<256 {
            let socket = chard_poller_next(poller, &what)
            guard socket >= 0 else { return }
            run(socket, what)
        }
    }

    /// Lets libcurl do what it can now.
    private func run(_ socket: Int32, _ what: Int32) {
        guard let multi else { return }
        var count: Int32 = 0
        // It counts those in use too.
        chard_curl_keep(multi, handles.count + Self.mostResting)
        curl_multi_socket_action(multi, socket, what, &count)
        // From within its callbacks libcurl would keep, and unpack, all that it has read.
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

    /// One thread for each host, however many wait for it.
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
