import CChardReactor
import Glibc

/// Something that lives on a reactor's thread: a connection, or what steers one.
///
/// All calls come from that one thread, so a source needs no locks for its own state. Nothing in `turn` may wait.
package protocol ReactorSource: AnyObject {
    /// The descriptor to wait for after this turn, and for what; `nil` when only time or a wake-up matters.
    var interest: ReactorInterest? { get }

    /// Those of a source that has several connections; `ready` then only tells whether something happened on any.
    var moreInterests: [ReactorInterest] { get }

    /// Does all that can be done now without waiting: inbox, input, output, timers.
    ///
    /// - Parameters:
    ///   - now: The time at which this turn began.
    ///   - ready: What `poll` found for `interest`; empty when it was not polled or nothing happened.
    /// - Returns: The latest time at which it must be called again.
    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime

    /// Until then nothing needs to be read, by none of the reactor's sources: under load it pays to let input pile up.
    var napsUntil: MonotonicTime { get }

    /// Called once, on the thread, when the reactor stops: close what is open.
    func shutDown()
}

extension ReactorSource {
    package var moreInterests: [ReactorInterest] { [] }
    package var napsUntil: MonotonicTime { MonotonicTime(nanoseconds: 0) }
}

/// What a source waits for on its descriptor.
package struct ReactorInterest: Sendable {
    package var descriptor: Int32
    package var events: ReactorEvents

    package init(descriptor: Int32, events: ReactorEvents) {
        self.descriptor = descriptor
        self.events = events
    }

    /// What has happened on each, without waiting.
    package static func poll(_ interests: [ReactorInterest]) -> [ReactorEvents] {
        guard !interests.isEmpty else { return [] }
        var descriptors = interests.map { pollfd(fd: $0.descriptor, events: $0.events.poll, revents: 0) }
        guard chard_poll(&descriptors, nfds_t(descriptors.count), 0) > 0 else {
            return Array(repeating: [], count: interests.count)
        }
        return descriptors.map { ReactorEvents(poll: $0.revents) }
    }
}

/// Readiness of a descriptor. An error or a hang-up counts as readable: the read then says what it is.
@usableFromInline
package struct ReactorEvents: OptionSet, Sendable {
    @usableFromInline package let rawValue: UInt8

    @inlinable
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    @inlinable package static var read: ReactorEvents { ReactorEvents(rawValue: 1) }
    @inlinable package static var write: ReactorEvents { ReactorEvents(rawValue: 2) }
}

extension ReactorEvents {
    init(poll flags: Int16) {
        var events: ReactorEvents = []
        if flags & Int16(POLLIN | POLLERR | POLLHUP | POLLNVAL) != 0 { events.insert(.read) }
        if flags & Int16(POLLOUT) != 0 { events.insert(.write) }
        self = events
    }

    package var poll: Int16 {
        Int16(contains(.read) ? POLLIN : 0) | Int16(contains(.write) ? POLLOUT : 0)
    }
}
