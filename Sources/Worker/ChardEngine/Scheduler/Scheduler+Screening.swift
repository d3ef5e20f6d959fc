import ChardIO
import DequeModule

/// Decides which messages `Screening` examines, and where they go afterwards.
///
/// In a queue with rules, every message is screened before it starts, in the order of arrival. In other queues, only
/// the messages that wait for a slot are screened, so that the worker can read past a thousand countdowns. Most
/// messages start sooner than that, and cost nothing here.
extension Scheduler {
    struct ScreeningState {
        /// Whether any queue has rules.
        var isRequired = false
        var isRunning = false
        /// Whether a gate has stopped a message of the last batch, so that the next batch is likely to have such
        /// messages too.
        var hasTurnedAway = false
        /// Counts the changes of the rules. The findings of an earlier version are discarded.
        var rulesVersion = 0
    }

    /// How long a message waits for a slot before it is screened in a queue without rules.
    private static let screeningDelay = Duration.milliseconds(25)
    private static let batchSize = 256

    private var delay: Duration { screening.hasTurnedAway ? .zero : Self.screeningDelay }

    /// When `delivered` is to be sent for messages that wait for a slot.
    var nextScreening: MonotonicTime? { screening.isRunning ? nil : dispatch.oldestUnscreened?.advanced(by: delay) }

    mutating func startScreeningIfDue() {
        guard !screening.isRunning, dispatch.queueToScreen(receivedBy: now.advanced(by: .zero - delay)) != nil else {
            return
        }
        screening.isRunning = true
        actions.append(.screen)
    }

    /// The next messages to screen. Returning nil ends the screening until the next `screen` action.
    mutating func nextBatch() -> Batch? {
        guard let queueIndex = dispatch.queueToScreen(receivedBy: now.advanced(by: .zero - delay)) else {
            screening.isRunning = false
            return nil
        }
        let entries = dispatch.unscreened(Self.batchSize, lane: queueIndex)
        let isRequired = dispatch.requiresScreening(lane: queueIndex)
        return Batch(
            queueIndex: queueIndex,
            entries: entries,
            rulesVersion: screening.rulesVersion,
            isRequired: isRequired
        )
    }

    /// Sends each screened message to its line or to the gates, or leaves it in its queue.
    mutating func finishScreening(_ batch: Batch, _ findings: [Finding]) {
        guard batch.rulesVersion == screening.rulesVersion else { return }
        var joining: [Entry] = []
        var turnedAway: [Entry] = []
        dispatch.finishScreening(batch.entries.map(\.number), lane: batch.queueIndex) { index, entry in
            let finding = findings[index]
            entry.message = entry.message ?? finding.message
            entry.needs = finding.needs
            if finding.isAnnounced { entry.isAnnounced = true }
            if finding.isTurnedAway {
                turnedAway.append(entry)
            } else if entry.needs != nil {
                joining.append(entry)
            }
            return !finding.isTurnedAway && entry.needs == nil
        }

        screening.hasTurnedAway = !turnedAway.isEmpty
        actions += turnedAway.map { .turnAway($0, lane: batch.queueIndex) }
        join(joining, lane: batch.queueIndex)
    }

    /// Forgets what is known about resources, and has all messages in memory screened again.
    mutating func changeRules(of queuesWithRules: Set<Int>) {
        screening.rulesVersion += 1
        screening.isRequired = !queuesWithRules.isEmpty

        for name in resourceNames {
            freeSpares(of: name)
            update(name) { $0.limit = nil }
            reopen(name)
        }
        var returning: [Int: [Entry]] = [:]
        for key in keys() {
            var line = take(key)
            if dispatch.isScreened(lane: key.lane) {
                returning[key.lane, default: []] += exchange(&line.held, with: [])
            }
            line.needs = line.needs.map { Needs($0.line, waitsInWindow: $0.waitsInWindow) }
            settle(line)
        }

        for queueIndex in dispatch.queueIndices {
            dispatch.screenAgain(
                adding: returning[queueIndex] ?? [],
                isRequired: queuesWithRules.contains(queueIndex),
                lane: queueIndex
            )
        }
    }
}
