import ChardIO

/// The TLS layer between the descriptor and the commands and replies.
extension RedisSocket {
    /// The maximum size of a TLS record (RFC 8446 §5.1).
    private static let recordSize = 16 << 10

    static func session(_ context: TLSContext?, host: String) throws(Failure) -> TLSSession? {
        guard let context else { return nil }
        do throws(TLSError) { return try TLSSession(context, host: host) } catch { throw Failure(error) }
    }

    /// Continues the handshake as far as possible without blocking.
    ///
    /// - Returns: Whether commands can be sent; always true without TLS.
    func handshake() throws(Failure) -> Bool {
        guard let tls else { return true }
        while true {
            let result = Result { () throws(TLSError) in try tls.handshake() }
            // Also after an error, so that the server gets the alert. A broken socket is detected after its remaining
            // input is read.
            _ = try? flush(tls)
            let isComplete = try result.mapError { Failure($0) }.get()
            if isComplete { return true }

            let count = try read()
            guard count > 0 else { return false }
            passInput(count: count, to: tls)
        }
    }

    /// Passes the bytes that were just read into the buffer to the TLS session.
    private func passInput(count: Int, to tls: TLSSession) {
        tls.receive(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
    }

    /// Sends one record at a time. The server cannot read a partly written record, so its bytes do not count as sent.
    ///
    /// - Returns: The same as `send`. After 0, the next call must begin with the same bytes.
    func send(_ bytes: UnsafeRawBufferPointer, sealedBy tls: TLSSession) throws(Failure) -> Int {
        if sealedCount == 0 {
            let record = UnsafeRawBufferPointer(rebasing: bytes.prefix(Self.recordSize))
            do throws(TLSError) { try tls.write(record) } catch { throw Failure(error) }
            sealedCount = record.count
        }
        guard try flush(tls) else { return 0 }
        defer { sealedCount = 0 }
        return sealedCount
    }

    /// Writes as much pending TLS output as the socket accepts.
    ///
    /// - Returns: Whether nothing is left.
    private func flush(_ tls: TLSSession) throws(Failure) -> Bool {
        while true {
            if sealed.isEmpty {
                guard tls.unsentCount > 0 else { return true }
                sealed = [UInt8](unsafeUninitializedCapacity: tls.unsentCount) { space, count in
                    count = tls.takeUnsent(into: UnsafeMutableRawBufferPointer(space))
                }
            }
            let count = try write(sealed)
            guard count > 0 else { return false }
            sealed.removeFirst(count)
        }
    }

    private func write(_ bytes: [UInt8]) throws(Failure) -> Int {
        try bytes.span.bytes.withUnsafeBytes { (bytes) throws(Failure) in try write(bytes) }
    }

    /// Decrypts the bytes in the buffer, and passes them to the parser.
    ///
    /// - Returns: Why the stream has ended, if it has. Earlier bytes stay valid.
    func open(_ count: Int, sealedBy tls: TLSSession) throws(Failure) -> Failure? {
        passInput(count: count, to: tls)
        while true {
            let reading: TLSSession.Reading
            do throws(TLSError) { reading = try tls.read(into: buffer) } catch { return Failure(error) }
            switch reading {
            case .bytes(let count): try feed(count)
            case .nothing: return nil
            case .end: return Failure(reason: "the server closed the connection")
            }
        }
    }

    /// Sends close_notify, so that the server does not treat the connection as broken.
    func endTLS() {
        // The rest of an unfinished record is not sent. Its commands count as unsent, and use the next connection.
        guard let tls, sealedCount == 0 else { return }
        tls.close()
        _ = try? flush(tls)
    }
}

extension RedisSocket.Failure {
    init(_ error: TLSError) {
        let optOut = "; to skip verification, set ssl_cert_reqs=none in the URL, or tls.verify to false"
        let advice =
            switch error.cause {
            case .authority: "; set ssl_ca_certs to the CA that signed it, or tls.ca (CHARD_TLS_CA)" + optOut
            case .date: "; renew the server's certificate" + optOut
            case .name:
                // An app's URL would not do: a tls block overrides it, and kombu then drops `broker_use_ssl`.
                "; use a host name that the certificate lists; to accept any name from the CA, set verify_hostname to "
                    + "false in the connection's tls block, for example with CHARD_BROKER_TLS_VERIFY_HOSTNAME"
            case .refusal: "; check the client certificate (ssl_certfile and ssl_keyfile) or the tls block"
            case .noTLS: "; if the server does not use TLS, use redis:// or remove ssl=true"
            case .other: ""
            }
        self.init(reason: error.description + advice)
    }
}
