import ChardIO
import ChardRedis
import DequeModule
import Logging

/// Keeps a ``RedisSessionConnection`` alive.
///
/// A connection that consumes queues outlives its sockets, because Redis keeps its messages under its lease. So a restart or
/// a failover of the server does not run the worker's tasks twice.
final class RedisSession: BrokerSession {
    weak var delegate: (any BrokerSessionDelegate)?
    private var connector: RedisConnector
    private let logger: Logger
    private let waker: Waker
    private var current: RedisSessionConnection?
    private var isClosed = false

    init(_ connector: RedisConnector, logger: Logger, waker: Waker) {
        self.connector = connector
        self.logger = logger
        self.waker = waker
    }

    var connection: (any BrokerConnection)? { current }
    var interest: ReactorInterest? { current?.link.map(Self.interest) }
    var moreInterests: [ReactorInterest] { current?.listener.map { [Self.interest($0.link)] } ?? [] }

    private static func interest(_ link: RedisBrokerLink) -> ReactorInterest {
        ReactorInterest(descriptor: link.stream.descriptor, events: .read)
    }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        guard !isClosed else { return .distantFuture }
        guard let connection = current else { return reconnect(now) }
        if !connection.isInterrupted { connection.receive(now: now, isReadable: ready.contains(.read)) }
        if let error = connection.failure.take() {
            interrupt(connection, after: error)
            return now
        }
        guard !connection.isInterrupted else { return reconnect(now) }

        do throws(BrokerError) {
            try deliver(connection)
        } catch {
            lose(error)
        }
        guard current === connection else { return now }
        // A worker flushes its acknowledgements next, and one call then carries both them and the fetch.
        if !connection.isWorker { connection.flush() }
        return connection.hasInput ? now : connection.deadline(after: now)
    }

    func lose(_ error: BrokerError) {
        guard let connection = current else { return }
        // The connector already knows about an interruption whose failure the session has taken.
        if !connection.isInterrupted || connection.failure != nil { connector.lost(error) }
        abandon(connection)
        delegate?.sessionDidLose(error)
    }

    func close() {
        isClosed = true
        current?.close()
        current = nil
    }

    func shutDown() { close() }

    private func abandon(_ connection: RedisSessionConnection) {
        if connection.hasLease { connector.abandoned.append(connection.releaseCall) }
        connection.abandon()
        current = nil
    }

    private func deliver(_ connection: RedisSessionConnection) throws(BrokerError) {
        let (batch, events) = connection.takeInput()
        if let batch { try delegate?.session(connection, received: batch) }
        for event in events where current === connection { try delegate?.session(connection, received: event) }
    }

    private func interrupt(_ connection: RedisSessionConnection, after error: BrokerError) {
        connector.lost(error)
        guard connection.isResumable else { return lose(error) }
        connection.requeueUndelivered()
        delegate?.sessionWasInterrupted(error)
    }

    private func reconnect(_ now: MonotonicTime) -> MonotonicTime {
        guard now >= connector.nextAttempt else { return connector.nextAttempt }
        do throws(BrokerError) {
            let link = try connector.connect()
            if let current { try resume(current, on: link) } else { try start(on: link) }
            return now
        } catch {
            connector.failed(error)
            delegate?.sessionCannotConnect(error)
            return connector.nextAttempt
        }
    }

    private func start(on link: RedisBrokerLink) throws(BrokerError) {
        let connection = RedisSessionConnection(link, name: connector.name, logger: logger, waker: waker)
        do throws(BrokerError) {
            try delegate?.sessionDidConnect(connection)
            if let error = connection.failure { throw error }
        } catch {
            connection.close()
            abandon(connection)
            throw error
        }
        current = connection
        connection.isEstablished = true
        connector.succeeded()
    }

    private func resume(_ connection: RedisSessionConnection, on link: RedisBrokerLink) throws(BrokerError) {
        connection.resume(on: link)
        guard let error = connection.failure.take() else {
            connector.succeeded()
            delegate?.sessionDidResume(connection)
            return
        }
        guard !connection.isResumable else { throw error }
        logger.warning("\(error)")
        lose(error)
    }
}
