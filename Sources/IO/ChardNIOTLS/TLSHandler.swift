import ChardIO
import NIOCore

/// TLS between a channel's socket and its other handlers, which read and write plaintext.
///
/// They get a `TLSError`, and the channel closes, if the peer is untrusted or does not speak TLS. The same happens if
/// the peer closes without a close_notify, because its data may be truncated.
package final class TLSHandler: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private enum State {
        /// Not connected yet.
        case idle
        case handshaking
        case open
        /// Closed locally. The peer gets the pending writes, and time to close its side.
        case closing
        case closed
    }

    /// An operation that was requested before the handshake finished.
    private enum Held {
        case write(ByteBuffer, EventLoopPromise<Void>?)
        case closeOutput(EventLoopPromise<Void>?)
    }

    /// The maximum payload of a TLS record (RFC 8446 §5.1).
    private static let recordSize = 16 << 10
    private static let closeTimeout = TimeAmount.seconds(5)

    private let session: TLSSession
    private let handshakeTimeout: TimeAmount
    private var state = State.idle
    private var held = CircularBuffer<Held>()
    private var (isInputClosed, isOutputClosed) = (false, false)
    /// Whether the socket has taken everything up to our close_notify.
    private var isCloseNotifySent = false
    private var hasDelivered = false
    private var deadline: Scheduled<Void>?

    /// - Parameters:
    ///   - host: For a client, the name or IP address that the server's certificate must contain.
    ///   - handshakeTimeout: Slower peers are disconnected.
    package init(
        _ context: TLSContext,
        host: String = "",
        handshakeTimeout: TimeAmount = .seconds(15)
    ) throws(TLSError) {
        session = try TLSSession(context, host: host)
        self.handshakeTimeout = handshakeTimeout
    }

    // MARK: - From the socket

    package func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { begin(context) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        begin(context)
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard state != .closed else { return }
        unwrapInboundIn(data).withUnsafeReadableBytes { session.receive($0) }
        if state == .handshaking { handshake(context) } else { read(context) }
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        if hasDelivered {
            hasDelivered = false
            context.fireChannelReadComplete()
        } else if state != .closed {
            // Read again if no plaintext was delivered, because readers still wait, or if closing, because nobody else
            // reads.
            context.read()
        }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed = event else { return context.fireUserInboundEventTriggered(event) }
        switch state {
        case .idle, .closed: context.fireUserInboundEventTriggered(event)
        case .handshaking: fail(context, Self.interruption)
        case .open, .closing: endInput(context, isOrderly: false)
        }
    }

    package func channelInactive(context: ChannelHandlerContext) {
        let before = state
        end(ChannelError.ioOnClosedChannel)
        if before == .handshaking {
            context.fireErrorCaught(Self.interruption)
        } else if before == .open, !isInputClosed {
            context.fireErrorCaught(Self.truncation)
        }
        context.fireChannelInactive()
    }

    package func handlerRemoved(context: ChannelHandlerContext) { end(ChannelError.ioOnClosedChannel) }

    // MARK: - From the other handlers

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let bytes = unwrapOutboundIn(data)
        if isHolding { held.append(.write(bytes, promise)) } else { write(context, bytes, promise) }
    }

    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch mode {
        case .all: close(context, promise)
        case .output: if isHolding { held.append(.closeOutput(promise)) } else { closeOutput(context, promise) }
        // TLS cannot express this.
        case .input: promise?.fail(ChannelError.operationUnsupported)
        }
    }

    /// New operations queue behind earlier ones that are still held.
    private var isHolding: Bool { state == .idle || state == .handshaking || !held.isEmpty }
}

// MARK: - The course of a connection

extension TLSHandler {
    private static let interruption = TLSError("the peer closed the connection before the TLS handshake finished")
    private static let truncation = TLSError("the peer closed the connection unexpectedly; data may be truncated")

    private func begin(_ context: ChannelHandlerContext) {
        guard state == .idle else { return }
        state = .handshaking
        let seconds = handshakeTimeout.nanoseconds / 1_000_000_000
        limit(context, handshakeTimeout, TLSError("the peer did not finish the TLS handshake within \(seconds) s"))
        handshake(context)
    }

    private func handshake(_ context: ChannelHandlerContext) {
        do {
            let isDone = try session.handshake()
            send(context)
            // Sending can close the connection at once.
            guard isDone, state == .handshaking else { return }
        } catch {
            return fail(context, error)
        }
        deadline?.cancel()
        state = .open
        while let next = held.popFirst() {
            switch next {
            case .write(let bytes, let promise): write(context, bytes, promise)
            case .closeOutput(let promise): closeOutput(context, promise)
            }
        }
        context.flush()
        // The peer may have sent more together with the end of its handshake.
        read(context)
    }

    private func read(_ context: ChannelHandlerContext) {
        var plain = context.channel.allocator.buffer(capacity: Self.recordSize)
        let result = Result { try decrypt(into: &plain) }
        send(context)
        if plain.readableBytes > 0, state == .open {
            hasDelivered = true
            context.fireChannelRead(wrapInboundOut(plain))
        }
        switch result {
        case .success(let hasEnded): if hasEnded { endInput(context, isOrderly: true) }
        case .failure(let error): fail(context, error)
        }
    }

    /// - Returns: Whether the peer has sent close_notify.
    private func decrypt(into plain: inout ByteBuffer) throws -> Bool {
        while true {
            var reading = TLSSession.Reading.nothing
            try plain.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.recordSize) { space in
                reading = try session.read(into: space)
                guard case .bytes(let count) = reading else { return 0 }
                return count
            }
            switch reading {
            case .bytes: continue
            case .nothing: return false
            case .end: return true
            }
        }
    }

    private func write(_ context: ChannelHandlerContext, _ plain: ByteBuffer, _ promise: EventLoopPromise<Void>?) {
        guard state == .open, !isOutputClosed else {
            promise?.fail(state == .open ? ChannelError.outputClosed : ChannelError.ioOnClosedChannel)
            return
        }
        var sealed = context.channel.allocator.buffer(capacity: plain.readableBytes + 64)
        do {
            try plain.withUnsafeReadableBytes { bytes in
                for start in stride(from: 0, to: bytes.count, by: Self.recordSize) {
                    let end = min(start + Self.recordSize, bytes.count)
                    try session.write(UnsafeRawBufferPointer(rebasing: bytes[start..<end]))
                    takeUnsent(into: &sealed)
                }
            }
            context.write(wrapOutboundOut(sealed), promise: promise)
        } catch {
            promise?.fail(error)
            fail(context, error)
        }
    }

    private func takeUnsent(into buffer: inout ByteBuffer) {
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: session.unsentCount) { session.takeUnsent(into: $0) }
    }

    /// Sends the records that TLS has produced.
    private func send(_ context: ChannelHandlerContext) {
        guard session.unsentCount > 0 else { return }
        var bytes = context.channel.allocator.buffer(capacity: session.unsentCount)
        takeUnsent(into: &bytes)
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
    }
}

// MARK: - Its end

extension TLSHandler {
    private func close(_ context: ChannelHandlerContext, _ promise: EventLoopPromise<Void>?) {
        switch state {
        case .idle, .handshaking, .closed:
            end(ChannelError.ioOnClosedChannel)
            context.close(promise: promise)
        case .open:
            context.channel.closeFuture.cascade(to: promise)
            state = .closing
            limit(context, Self.closeTimeout, Self.truncation)
            sendCloseNotify(context)
            closeWhenDone(context)
            context.read()
        case .closing: context.channel.closeFuture.cascade(to: promise)
        }
    }

    private func closeOutput(_ context: ChannelHandlerContext, _ promise: EventLoopPromise<Void>?) {
        // Both directions are closed.
        guard state == .open, !isInputClosed else { return close(context, promise) }
        sendCloseNotify(context)
        context.close(mode: .output, promise: promise)
    }

    private func sendCloseNotify(_ context: ChannelHandlerContext) {
        guard !isOutputClosed else { return }
        isOutputClosed = true
        session.close()
        var bytes = context.channel.allocator.buffer(capacity: session.unsentCount)
        takeUnsent(into: &bytes)
        let sent = context.eventLoop.makePromise(of: Void.self)
        sent.futureResult.assumeIsolated().whenComplete { [self] _ in
            isCloseNotifySent = true
            closeWhenDone(context)
        }
        context.writeAndFlush(wrapOutboundOut(bytes), promise: sent)
    }

    /// Handles the end of the peer's input.
    private func endInput(_ context: ChannelHandlerContext, isOrderly: Bool) {
        guard !isInputClosed else { return }
        isInputClosed = true
        guard state == .open else { return closeWhenDone(context) }
        if !isOrderly { context.fireErrorCaught(Self.truncation) }
        let option = try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)
        let staysHalfOpen = option ?? false
        if staysHalfOpen { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
        if !staysHalfOpen || isOutputClosed { close(context, nil) }
    }

    /// Wait for the peer to close its side. Closing a socket with incoming data resets the connection, and the peer may
    /// lose our writes.
    private func closeWhenDone(_ context: ChannelHandlerContext) {
        guard state == .closing, isInputClosed, isCloseNotifySent else { return }
        end(ChannelError.ioOnClosedChannel)
        context.close(promise: nil)
    }

    private func fail(_ context: ChannelHandlerContext, _ error: any Error) {
        guard state != .closed else { return }
        let isExpected = state == .closing
        end(error)
        // An alert reports the reason to the peer.
        send(context)
        if !isExpected { context.fireErrorCaught(error) }
        context.close(promise: nil)
    }

    private func end(_ error: any Error) {
        state = .closed
        deadline?.cancel()
        while let next = held.popFirst() {
            switch next {
            case .write(_, let promise), .closeOutput(let promise): promise?.fail(error)
            }
        }
    }

    private func limit(_ context: ChannelHandlerContext, _ time: TimeAmount, _ error: TLSError) {
        deadline?.cancel()
        deadline = context.eventLoop.assumeIsolated().scheduleTask(in: time) { [self] in fail(context, error) }
    }
}
