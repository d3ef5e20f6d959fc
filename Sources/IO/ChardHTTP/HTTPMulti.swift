import CChardCurl
import ChardIO
import Foundation

/// The libcurl multi handle: all HTTP requests of the process, and the pool of idle connections.
///
/// libcurl reports which sockets it waits for, and epoll reports which are ready. The cost does not grow with their
/// number.
final class HTTPMulti: ReactorSource {
    private let engine: HTTPEngine
    private let poller = chard_poller()
    /// libcurl's multi handle. It is released after an idle period, which closes all connections.
    private var multi: UnsafeMutableRawPointer?
    /// The running requests, by the identity of their `HTTPTransfer`.
    private var handles: [ObjectIdentifier: HTTPHandle] = [:]
    /// The requests that wait for a lookup, by host.
    private var lookups: [String: [HTTPHandle]] = [:]
    /// The requests to pause once libcurl returns, because their tasks have fallen behind.
    private var handlesToPause: [HTTPHandle] = []
    /// The deadline of libcurl's timer.
    private var timerDeadline = MonotonicTime.distantFuture
    /// When the last request ended.
    private var lastEnd = MonotonicTime.now

    private static let maxIdleConnections = 256
    /// How long idle connections are kept without any request.
    private static let idleTimeout = Duration.seconds(60)
    /// The most socket events in one turn. The limit lets new commands be handled in between.
    private static let maxEventsPerTurn = 256

    /// Call it on the thread that will use the handle.
    init(_ engine: HTTPEngine) {
        self.engine = engine
        precondition(poller >= 0, "cannot create an epoll: errno \(errno)")
        CurlTransfer.prepare()
    }

    // MARK: ReactorSource

    var interest: ReactorInterest? { ReactorInterest(descriptor: poller, events: .read) }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        for command in engine.takeCommands() { execute(command) }
        if ready.contains(.read) { handleReadySockets() }
        if timerDeadline <= .now {
            timerDeadline = .distantFuture
            run(socket: CURL_SOCKET_TIMEOUT, events: 0)
        }
        return min(timerDeadline, closeIfIdle(now: now))
    }

    func shutDown() {
        for handle in handles.values { end(handle, with: .failure(CancellationError())) }
        close()
    }

    /// Closes the pooled connections after an idle period.
    ///
    /// - Returns: When to check again.
    private func closeIfIdle(now: MonotonicTime) -> MonotonicTime {
        guard multi != nil, handles.isEmpty else { return .distantFuture }
        let end = lastEnd.advanced(by: Self.idleTimeout)
        guard end <= now else { return end }
        close()
        return .distantFuture
    }

    private func close() {
        if let multi { curl_multi_cleanup(multi) }
        multi = nil
        timerDeadline = .distantFuture
    }

    // MARK: Commands

    private func execute(_ command: HTTPEngine.Command) {
        switch command {
        case .start(let transfer):
            do {
                let handle = try HTTPHandle(transfer) { [unowned self] in handlesToPause.append($0) }
                handles[ObjectIdentifier(transfer)] = handle
                add(handle)
            } catch {
                transfer.finish(.failure(error))
            }
        case .resume(let transfer):
            if let handle = handles[ObjectIdentifier(transfer)] { curl_easy_pause(handle.easy, CURLPAUSE_CONT) }
        case .end(let transfer):
            if let handle = handles[ObjectIdentifier(transfer)] { end(handle, with: .failure(CancellationError())) }
        case .resolved(let host, let result):
            for handle in lookups.removeValue(forKey: host) ?? [] { restart(handle, after: result) }
        }
    }

    private func add(_ handle: HTTPHandle) {
        let multi = multi ?? open()
        self.multi = multi
        curl_multi_add_handle(multi, handle.easy)
    }

    /// Creates the multi handle, with callbacks that keep the poller and the timer up to date.
    private func open() -> UnsafeMutableRawPointer {
        guard let multi = curl_multi_init() else { preconditionFailure("out of memory") }
        chard_curl_on_events(
            multi,
            Unmanaged.passUnretained(self).toOpaque(),
            { _, socket, events, context, _ in
                chard_poller_watch(HTTPMulti.fromContext(context).poller, socket, events)
                return 0
            },
            { _, milliseconds, context in
                let wait = Duration.milliseconds(milliseconds)
                HTTPMulti.fromContext(context).timerDeadline =
                    milliseconds < 0 ? .distantFuture : .now.advanced(by: wait)
                return 0
            }
        )
        return multi
    }

    private static func fromContext(_ context: UnsafeMutableRawPointer?) -> HTTPMulti {
        Unmanaged.fromOpaque(context!).takeUnretainedValue()
    }

    private func end(_ handle: HTTPHandle, with result: Result<Void, any Error>) {
        if let multi { curl_multi_remove_handle(multi, handle.easy) }
        handles[ObjectIdentifier(handle.transfer)] = nil
        handle.transfer.finish(result)
        lastEnd = .now
    }

    // MARK: libcurl

    private func handleReadySockets() {
        var events: Int32 = 0
        for _ in 0..<Self.maxEventsPerTurn {
            let socket = chard_poller_next(poller, &events)
            guard socket >= 0 else { return }
            run(socket: socket, events: events)
        }
    }

    /// Passes a socket's events or a timeout to libcurl, and ends the requests that have finished.
    private func run(socket: Int32, events: Int32) {
        guard let multi else { return }
        var count: Int32 = 0
        // libcurl's limit counts busy connections too.
        chard_curl_keep(multi, handles.count + Self.maxIdleConnections)
        curl_multi_socket_action(multi, socket, events, &count)

        // If paused inside a callback, libcurl would buffer and decompress all that it has read.
        for handle in handlesToPause { curl_easy_pause(handle.easy, CURLPAUSE_RECV) }
        handlesToPause = []

        while let message = curl_multi_info_read(multi, &count)?.pointee {
            let handle = HTTPHandle.fromContext(chard_curl_context(message.easy_handle))
            if handle.needsAddresses {
                curl_multi_remove_handle(multi, handle.easy)
                lookUp(handle)
            } else {
                end(handle, with: handle.result(message.data.result))
            }
        }
    }

    // MARK: Addresses

    /// Resolves a request's host on a new thread, which all requests for that host share.
    private func lookUp(_ handle: HTTPHandle) {
        let host = handle.peer.host
        lookups[host, default: []].append(handle)
        guard lookups[host]?.count == 1 else { return }
        let thread = Thread { [engine] in
            engine.post(.resolved(host, Result { () throws(LookupFailure) in try HostResolver.addresses(of: host) }))
        }
        thread.name = "chard-lookup"
        thread.start()
    }

    /// Restarts a request after its lookup, unless it was cancelled meanwhile.
    private func restart(_ handle: HTTPHandle, after result: Result<[String], LookupFailure>) {
        guard handles[ObjectIdentifier(handle.transfer)] != nil else { return }
        do {
            handle.use(try result.get())
            add(handle)
        } catch {
            end(handle, with: .failure(HTTPCall.Failure.unreachable(error.reason)))
        }
    }
}
