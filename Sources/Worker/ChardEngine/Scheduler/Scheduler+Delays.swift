import CeleryProtocol
import ChardIO
import HeapModule

/// Keeps the messages that wait in memory until a time, and releases them in the order of those times.
///
/// Times stay on the wall clock, like ETAs. A wait that was computed for each message would let messages swap places.
extension Scheduler {
    struct Delays {
        /// The waiting messages, by the index of their queue.
        var messages: [Int: Heap<DelayedMessage>] = [:]
        /// The last reading of the wall clock, and when it was taken.
        var reading = (wallTime: Timestamp(microsecondsSince1970: 0), at: MonotonicTime(nanoseconds: 0))

        func deadline(of message: DelayedMessage) -> MonotonicTime {
            let wait = message.time.microsecondsSince1970 - reading.wallTime.microsecondsSince1970
            return reading.at.advanced(by: .microseconds(max(0, wait)))
        }
    }

    mutating func delay(_ messages: [DelayedMessage], lane queueIndex: Int, wallTime: Timestamp) {
        delays.reading = (wallTime, now)
        for var message in messages {
            message.number = sequence()
            delays.messages[queueIndex, default: Heap()].insert(message)
        }
        endDelays(lane: queueIndex)
    }

    /// Releases the messages whose time has come, and sets the deadline of the next one.
    mutating func endDelays(lane queueIndex: Int) {
        var ended: [DelayedMessage] = []
        while let message = delays.messages[queueIndex]?.min {
            let deadline = delays.deadline(of: message)
            guard deadline <= now else {
                deadlines.set(.delay(queueIndex), to: deadline)
                break
            }
            _ = delays.messages[queueIndex]?.popMin()
            if !message.goesToTurnQueue { dispatch.add(message.entry, lane: queueIndex) }
            ended.append(message)
        }
        if !ended.isEmpty { actions.append(.delaysEnded(ended, lane: queueIndex)) }
    }

    /// Removes messages before their time, and returns them in the order of their arrival.
    mutating func removeDelayed(lane queueIndex: Int, where isRemoved: (DelayedMessage) -> Bool) -> [DelayedMessage] {
        var removed: [DelayedMessage] = []
        var kept: [DelayedMessage] = []
        for message in delays.messages[queueIndex]?.unordered ?? [] {
            if isRemoved(message) { removed.append(message) } else { kept.append(message) }
        }
        delays.messages[queueIndex] = Heap(kept)
        return removed.sorted { $0.number < $1.number }
    }

    /// Sends the messages that do not count against the prefetch to the gates again, and returns them.
    mutating func reconsiderDelayed(lane queueIndex: Int) -> [DelayedMessage] {
        let messages = removeDelayed(lane: queueIndex) { $0.isUnmoved }
        actions += messages.map { .turnAway($0.entry, lane: queueIndex) }
        return messages
    }
}
