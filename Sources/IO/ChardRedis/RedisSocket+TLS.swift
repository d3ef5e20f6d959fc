import ChardIO

/// TLS between the descriptor and those who send commands and receive replies.
extension RedisSocket {
    /// As much as one record of TLS carries (RFC 8446 §5.1).
    private static let recordSize = 16 << 10

    static func session(_ context: TLSContext?, host: String) throws(Failure) -> TLSSession? {
        guard let context else { return nil }
        do throws(TLSError) { return try TLSSession(context, host: host) } catch { throw Failure(error) }
    }

    /// Goes on with the handshake as far as that is possible without waiting.
    ///
    /// - Returns: Whether commands can be sent; at once without TLS.
    func handshake() throws(Failure) -> Bool {
        guard let tls else { return true }
        repeat {
            let result = Result { () throws(TLSError) in try tls.handshake() }
            // Also after an error: the server hears why. A broken socket shows when what it still holds has been read.
            _ = try? flush(tls)
            do throws(TLSError) { if try result.get() { return true } } catch { throw Failure(error) }
        } while try take(from: read(), for: tls)
        return false
    }

    private func take(from count: Int, for tls: TLSSession) -> Bool {
        tls.receive(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
        return count > 0
    }

    /// Sends one record at a time: of one that the socket has taken in part the server can read nothing, so its bytes
    /// do not count as sent.
    ///
    /// - Returns: As `send` does. After 0 the next call must begin with the same bytes.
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

    /// Writes what TLS has to say, as far as the socket takes it.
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

    /// Gives the parser what the bytes in the buffer say.
    ///
    /// - Returns: Why nothing follows, if that is so. What came before it counts.
    func open(_ count: Int, sealedBy tls: TLSSession) throws(Failure) -> Failure? {
        _ = take(from: count, for: tls)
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

    /// Tells the server that we go, or it would take the connection for a broken one.
    func endTLS() {
        // The rest of an unfinished record stays here: its commands count as unsent and go out by the next connection.
        guard let tls, sealedCount == 0 else { return }
        tls.close()
        _ = try? flush(tls)
    }
}

extension RedisSocket.Failure {
    init(_ error: TLSError) {
        let cure =
            switch error.cause {
            case .authority: "; set ssl_ca_certs to the CA that signed it, or tls.ca"
            case .date: "; renew the server's certificate"
            case .name: "; use a host name that the certificate lists, or set ssl_check_hostname=false"
            case .refusal: "; check the client certificate (ssl_certfile and ssl_keyfile) or the tls block"
            case .noTLS: "; if the server does not use TLS, use redis:// or remove ssl=true"
            case .other: ""
            }
        self.init(reason: error.description + cure)
    }
}
