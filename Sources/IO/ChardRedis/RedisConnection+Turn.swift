import ChardIO

extension RedisConnection {
    package var interest: ReactorInterest? {
        switch phase {
        case .waiting, .locating, .closed:
            nil
        case .connecting(let socket, _):
            ReactorInterest(descriptor: socket.descriptor, events: .write)
        case .handshaking(let socket, _):
            ReactorInterest(descriptor: socket.descriptor, events: socket.sealed.isEmpty ? .read : [.read, .write])
        case .greeting(let socket, _, _):
            ReactorInterest(descriptor: socket.descriptor, events: greetingOutput.isEmpty ? .read : [.read, .write])
        case .ready(let socket, _):
            ReactorInterest(
                descriptor: socket.descriptor,
                events: output.isEmpty || outputFailure != nil ? .read : [.read, .write]
            )
        }
    }

    package func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        advance(now: now, ready: ready)
        switch phase {
        case .waiting(let time), .locating(let time), .connecting(_, let time), .handshaking(_, let time),
            .greeting(_, _, let time):
            return time
        case .ready: return nextCheck(after: now)
        case .closed: return .distantFuture
        }
    }

    private func advance(now: MonotonicTime, ready: ReactorEvents) {
        switch phase {
        case .waiting(let time):
            if now >= time { beginAttempt(now: now) }
        case .locating(let limit):
            if !takeAddresses(now: now), now >= limit {
                fail(.notConnected(endpoint: endpoint, reason: "timed out resolving the host name"), now: now)
            }
        case .connecting(let socket, let limit):
            if !ready.isEmpty {
                finishConnecting(socket, now: now)
            } else if now >= limit {
                failAddress(reason: "the server did not accept the connection in time", now: now)
            }
        case .handshaking(_, let limit):
            if !ready.isEmpty { continueHandshake(now: now) }
            if case .handshaking = phase, now >= limit {
                // What a server without TLS does: it waits for the end of the line.
                let error = TLSError("the server accepted the connection, but the TLS handshake timed out", .noTLS)
                fail(.notConnected(endpoint: endpoint, reason: RedisSocket.Failure(error).reason), now: now)
            }
        case .greeting(_, _, let limit):
            if !ready.isEmpty { continueGreeting(now: now) }
            if case .greeting = phase, now >= limit {
                let reason = "the server accepted the connection but did not respond in time"
                fail(.notConnected(endpoint: endpoint, reason: reason), now: now)
            }
        case .ready:
            if ready.contains(.read) || outputFailure != nil { receive(now: now) }
            flush()
            countReplicasIfDue(now: now)
            checkOutput(now: now)
            checkSilence(now: now)
        case .closed:
            break
        }
    }

    /// The owner may append after this turn, so the next look is never later than such a batch's time limit.
    private func nextCheck(after now: MonotonicTime) -> MonotonicTime {
        guard outputFailure == nil else { return now }
        let pause = min(options.responseTimeout.nanoseconds, options.idlePing.nanoseconds)
        let check = batches.isEmpty ? options.idlePing : options.responseTimeout
        let due = min(lastProgress.advanced(by: check), nextReplicaCount)
        return min(now.advanced(byNanoseconds: pause), max(now, due))
    }

    /// Gives up a connection that takes no more bytes.
    private func checkOutput(now: MonotonicTime) {
        guard isReady, let failure = outputFailure else { return }
        // What the server said before it closed may still be there, and its answers count.
        receive(now: now)
        guard isReady else { return }
        fail(.lost(endpoint: endpoint, reason: failure.reason), now: now)
    }

    /// Asks for a sign of life when idle; gives the connection up when one is overdue.
    private func checkSilence(now: MonotonicTime) {
        guard isReady else { return }
        if batches.isEmpty {
            guard lastProgress.advanced(by: options.idlePing) <= now else { return }
            append(RedisCommand("PING").bytes, replies: 1, purpose: .ping)
            return flush()
        }
        guard lastProgress.advanced(by: options.responseTimeout) <= now else { return }
        // This thread may itself have been held up: what has arrived meanwhile counts.
        receive(now: .now)
        guard isReady, !batches.isEmpty, lastProgress.advanced(by: options.responseTimeout) <= .now else { return }
        fail(.lost(endpoint: endpoint, reason: "no response for \(options.responseTimeout.inSeconds) s"), now: now)
    }
}
