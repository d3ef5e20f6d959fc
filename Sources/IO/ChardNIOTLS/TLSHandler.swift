import ChardIO
import NIOCore

/// TLS between a channel's socket and its other handlers, which read and write plaintext.
///
/// If the peer is untrusted or does not speak TLS, those handlers get a `TLSError` and the channel closes. The same
/// happens if the peer closes without a close_notify, because its data may be truncated.
package final class TLSHandler: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private enum State {
        /// The channel is not connected yet.
        case idle
        case handshaking
        case open
        /// The channel was closed locally. The peer gets the pending writes, and time to close its side.
        case closing
        case closed
    }

    /// An operation that was requested before the handshake finished.
    private enum PendingOperation {
        case write(ByteBuffer, EventLoopPromise<Void>?)
        case closeOutput(EventLoopPromise<Void>?)
    }

    /// The maximum payload of a TLS record (RFC 8446 §5.1).
    private static let recordSize = 16 << 10
    /// Room for the header and the tag of one record.
    private static let recordOverhead = 64
    private static let closeTimeout = TimeAmount.seconds(5)

    private let session: TLSSession
    private let handshakeTimeout: TimeAmount
    private var state = State.idle
    private var pendingOperations = CircularBuffer<PendingOperation>()
    private var isInputClosed = false
    private var isOutputClosed = false
    /// Whether the socket has taken everything up to our close_notify.
    private var isCloseNotifySent = false
    /// Whether plaintext was passed on since the last `channelReadComplete`.
    private var hasDelivered = false
    /// The timeout of the handshake, or of closing.
    private var deadline: Scheduled<Void>?

    /// - Parameters:
    ///   - host: For a client, the name or IP address that the server's certificate must contain.
    ///   - handshakeTimeout: The time after which a peer that has not finished the handshake is disconnected.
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
        if context.channel.isActive { beginHandshake(context) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        beginHandshake(context)
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard state != .closed else { return }
        unwrapInboundIn(data).withUnsafeReadableBytes { session.receive($0) }
        if state == .handshaking { continueHandshake(context) } else { deliverPlaintext(context) }
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        if hasDelivered {
            hasDelivered = false
            context.fireChannelReadComplete()
        } else if state != .closed {
            // No plaintext was delivered, so the other handlers will not ask for more. They do not while closing,
            // either.
            context.read()
        }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed = event else { return context.fireUserInboundEventTriggered(event) }
        switch state {
        case .idle, .closed: context.fireUserInboundEventTriggered(event)
        case .handshaking: fail(context, with: Self.interruptedHandshake)
        case .open, .closing: endInput(context, isGraceful: false)
        }
    }

    package func channelInactive(context: ChannelHandlerContext) {
        let previousState = state
        markClosed(ChannelError.ioOnClosedChannel)
        switch previousState {
        case .handshaking: context.fireErrorCaught(Self.interruptedHandshake)
        case .open where !isInputClosed: context.fireErrorCaught(Self.truncation)
        case .idle, .open, .closing, .closed: break
        }
        context.fireChannelInactive()
    }

    package func handlerRemoved(context: ChannelHandlerContext) { markClosed(ChannelError.ioOnClosedChannel) }

    // MARK: - From the other handlers

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let bytes = unwrapOutboundIn(data)
        if mustBuffer {
            pendingOperations.append(.write(bytes, promise))
        } else {
            encryptAndWrite(context, plaintext: bytes, promise: promise)
        }
    }

    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch mode {
        case .all: closeGracefully(context, promise: promise)
        case .output:
            if mustBuffer {
                pendingOperations.append(.closeOutput(promise))
            } else {
                closeOutput(context, promise: promise)
            }
        case .input:
            // TLS cannot close only the input.
            promise?.fail(ChannelError.operationUnsupported)
        }
    }

    /// Whether a new operation must wait, for the handshake or behind earlier operations that are still pending.
    private var mustBuffer: Bool { state == .idle || state == .handshaking || !pendingOperations.isEmpty }
}

// MARK: - Handshake and data

extension TLSHandler {
    private static let interruptedHandshake = TLSError(
        "the peer closed the connection before the TLS handshake finished"
    )
    private static let truncation = TLSError("the peer closed the connection unexpectedly; data may be truncated")

    private func beginHandshake(_ context: ChannelHandlerContext) {
        guard state == .idle else { return }
        state = .handshaking
        let seconds = handshakeTimeout.nanoseconds / 1_000_000_000
        setDeadline(
            context,
            after: handshakeTimeout,
            error: TLSError("the peer did not finish the TLS handshake within \(seconds) s")
        )
        continueHandshake(context)
    }

    private func continueHandshake(_ context: ChannelHandlerContext) {
        do {
            let isDone = try session.handshake()
            sendRecords(context)
            // Sending can close the connection at once.
            guard isDone, state == .handshaking else { return }
        } catch {
            return fail(context, with: error)
        }

        deadline?.cancel()
        state = .open
        while let next = pendingOperations.popFirst() {
            switch next {
            case .write(let bytes, let promise): encryptAndWrite(context, plaintext: bytes, promise: promise)
            case .closeOutput(let promise): closeOutput(context, promise: promise)
            }
        }
        context.flush()
        // The peer may have sent more together with the end of its handshake.
        deliverPlaintext(context)
    }

    /// Decrypts what has arrived, and passes it to the next handler.
    private func deliverPlaintext(_ context: ChannelHandlerContext) {
        var plaintext = context.channel.allocator.buffer(capacity: Self.recordSize)
        let result = Result { try decrypt(into: &plaintext) }
        sendRecords(context)
        if plaintext.readableBytes > 0, state == .open {
            hasDelivered = true
            context.fireChannelRead(wrapInboundOut(plaintext))
        }
        switch result {
        case .success(let hasEnded): if hasEnded { endInput(context, isGraceful: true) }
        case .failure(let error): fail(context, with: error)
        }
    }

    /// Decrypts all complete records.
    ///
    /// - Returns: Whether the peer has sent close_notify.
    private func decrypt(into plaintext: inout ByteBuffer) throws -> Bool {
        while true {
            var reading = TLSSession.Reading.nothing
            try plaintext.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.recordSize) { space in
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

    private func encryptAndWrite(
        _ context: ChannelHandlerContext,
        plaintext: ByteBuffer,
        promise: EventLoopPromise<Void>?
    ) {
        guard state == .open, !isOutputClosed else {
            promise?.fail(state == .open ? ChannelError.outputClosed : ChannelError.ioOnClosedChannel)
            return
        }
        var ciphertext = context.channel.allocator.buffer(capacity: plaintext.readableBytes + Self.recordOverhead)
        do {
            try plaintext.withUnsafeReadableBytes { bytes in
                for start in stride(from: 0, to: bytes.count, by: Self.recordSize) {
                    let recordEnd = min(start + Self.recordSize, bytes.count)
                    try session.write(UnsafeRawBufferPointer(rebasing: bytes[start..<recordEnd]))
                    takeUnsent(into: &ciphertext)
                }
            }
            context.write(wrapOutboundOut(ciphertext), promise: promise)
        } catch {
            promise?.fail(error)
            fail(context, with: error)
        }
    }

    private func takeUnsent(into buffer: inout ByteBuffer) {
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: session.unsentCount) { session.takeUnsent(into: $0) }
    }

    /// Sends the records that TLS has produced.
    private func sendRecords(_ context: ChannelHandlerContext) {
        guard session.unsentCount > 0 else { return }
        var bytes = context.channel.allocator.buffer(capacity: session.unsentCount)
        takeUnsent(into: &bytes)
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
    }
}

// MARK: - Closing

extension TLSHandler {
    private func closeGracefully(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        switch state {
        case .idle, .handshaking, .closed:
            markClosed(ChannelError.ioOnClosedChannel)
            context.close(promise: promise)
        case .open:
            context.channel.closeFuture.cascade(to: promise)
            state = .closing
            setDeadline(context, after: Self.closeTimeout, error: Self.truncation)
            sendCloseNotify(context)
            closeWhenDone(context)
            context.read()
        case .closing: context.channel.closeFuture.cascade(to: promise)
        }
    }

    private func closeOutput(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        // If the input is already closed, this closes the whole connection.
        guard state == .open, !isInputClosed else { return closeGracefully(context, promise: promise) }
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
    private func endInput(_ context: ChannelHandlerContext, isGraceful: Bool) {
        guard !isInputClosed else { return }
        isInputClosed = true
        guard state == .open else { return closeWhenDone(context) }
        if !isGraceful { context.fireErrorCaught(Self.truncation) }
        let option = try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)
        let staysHalfOpen = option ?? false
        if staysHalfOpen { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
        if !staysHalfOpen || isOutputClosed { closeGracefully(context, promise: nil) }
    }

    /// Closes the socket once both sides have finished.
    ///
    /// Closing a socket that still receives data resets the connection, and the peer may then lose our writes.
    private func closeWhenDone(_ context: ChannelHandlerContext) {
        guard state == .closing, isInputClosed, isCloseNotifySent else { return }
        markClosed(ChannelError.ioOnClosedChannel)
        context.close(promise: nil)
    }

    private func fail(_ context: ChannelHandlerContext, with error: any Error) {
        guard state != .closed else { return }
        let isExpected = state == .closing
        markClosed(error)
        // An alert reports the reason to the peer.
        sendRecords(context)
        if !isExpected { context.fireErrorCaught(error) }
        context.close(promise: nil)
    }

    /// Enters the final state, and fails the pending operations.
    private func markClosed(_ error: any Error) {
        state = .closed
        deadline?.cancel()
        while let next = pendingOperations.popFirst() {
            switch next {
            case .write(_, let promise), .closeOutput(let promise): promise?.fail(error)
            }
        }
    }

    /// Fails the connection with `error` unless the deadline is cancelled or replaced in time.
    private func setDeadline(_ context: ChannelHandlerContext, after time: TimeAmount, error: TLSError) {
        deadline?.cancel()
        deadline = context.eventLoop.assumeIsolated().scheduleTask(in: time) { [self] in fail(context, with: error) }
    }
}
