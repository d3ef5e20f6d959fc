import ChardIO
import DequeModule

/// Which messages `Screening` looks at, and where they go.
///
/// In a lane with rules, every message is screened before it starts, in the order of arrival. Elsewhere only those are
/// that wait for a slot, so that the worker reads past a thousand countdowns. Most start sooner, and cost nothing here.
extension Scheduler {
    struct ScreeningState {
        /// Whether any lane has rules.
        var isRequired = false
        var isRunning = false
        /// Whether a message of the last batch has left, so that one of the next is likely to.
        var hasFound = false
        var rulesVersion = 0
    }

    private static let screeningDelay = Duration.milliseconds(25)
    private static let batchSize = 256

    private var delay: Duration { screening.hasFound ? .zero : Self.screeningDelay }

    /// When `delivered` is to be sent for messages that wait for a slot.
    var nextScreening: MonotonicTime? { screening.isRunning ? nil : dispatch.oldestUnscreened?.advanced(by: delay) }

    mutating func startScreeningIfDue() {
        guard !screening.isRunning, dispatch.laneToScreen(receivedBy: now.advanced(by: .zero - delay)) != nil else {
            return
        }
        screening.isRunning = true
        actions.append(.screen)
    }

    /// Nil ends the screening, until the next `screen`.
    mutating func nextBatch() -> Batch? {
        guard let lane = dispatch.laneToScreen(receivedBy: now.advanced(by: .zero - delay)) else {
            screening.isRunning = false
            return nil
        }
        let entries = dispatch.unscreened(Self.batchSize, lane: lane)
        let isRequired = dispatch.requiresScreening(lane: lane)
        return Batch(lane: lane, entries: entries, rulesVersion: screening.rulesVersion, isRequired: isRequired)
    }

    mutating func finishScreening(_ batch: Batch, _ findings: [Finding]) {
        guard batch.rulesVersion == screening.rulesVersion else { return }
        var joining: [Entry] = []
        var turnedAway: [Entry] = []
        dispatch.finishScreening(batch.entries.map(\.number), lane: batch.lane) { index, entry in
            entry.message = entry.message ?? findings[index].message
            entry.needs = findings[index].needs
            if findings[index].isAnnounced { entry.isAnnounced = true }
            if findings[index].isTurnedAway {
                turnedAway.append(entry)
            } else if entry.needs != nil {
                joining.append(entry)
            }
            return !findings[index].isTurnedAway && entry.needs == nil
        }
        screening.hasFound = !turnedAway.isEmpty
        actions += turnedAway.map { .turnAway($0, lane: batch.lane) }
        join(joining, lane: batch.lane)
    }

    /// All messages in memory are screened again, and all that is known about resources is void.
    mutating func changeRules(of lanesWithRules: Set<Int>) {
        screening.rulesVersion += 1
        screening.isRequired = !lanesWithRules.isEmpty
        var returning: [Int: [Entry]] = [:]
        for name in resourceNames {
            freeSpares(of: name)
            update(name) { $0.limit = nil }
            reopen(name)
        }
        for key in keys() {
            var line = take(key)
            if dispatch.isScreened(lane: key.lane) {
                returning[key.lane, default: []] += exchange(&line.held, with: [])
            }
            line.needs = line.needs.map { Needs($0.line, waitsInWindow: $0.waitsInWindow) }
            settle(line)
        }
        for lane in dispatch.laneNumbers {
            dispatch.screenAgain(adding: returning[lane] ?? [], isRequired: lanesWithRules.contains(lane), lane: lane)
        }
    }
}
