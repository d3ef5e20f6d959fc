import Foundation
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardHistory
@testable import ChardMonitorModel

/// Generated weeks of healthy traffic raise no alert, and the same weeks with a fault do.
struct HealthyWeeksTests {
    enum Sender: CaseIterable {
        case officeHours, quietNights, hourly, nightlyBatch, sporadic, manualBatches

        /// The tasks that are sent in a minute. Daylight saving begins on the ninth day.
        func count(at minute: Int, _ random: inout SeededNumbers) -> Int {
            let local = minute + (minute > 8 * 1440 ? 60 : 0)
            let hour = local / 60 % 24
            let isWeekday = local / 1440 % 7 < 5
            switch self {
            case .officeHours: return isWeekday && (8..<18).contains(hour) ? .random(in: 0...30, using: &random) : 0
            case .quietNights: return hour >= 6 ? .random(in: 5...50, using: &random) : random.chance(0.03) ? 1 : 0
            case .hourly: return local % 60 == 7 ? 1 : 0
            case .nightlyBatch: return hour == 2 && local % 60 < 40 ? 250 : 0
            case .sporadic: return random.chance(0.01) ? 1 : 0
            case .manualBatches: return isWeekday && random.chance(0.0005) ? 500 : 0
            }
        }
    }

    /// What the rules find during 17 days, by the hour. One in twenty tasks fails.
    private func findings(_ sender: Sender, seed: UInt64, stopsAt end: Int = .max) -> [Int] {
        var random = SeededNumbers(state: seed)
        var minutes = [History.Period]()
        var hours = [History.Period]()
        var found = [Int]()
        for minute in 0..<17 * 1440 {
            let count = minute < end ? sender.count(at: minute, &random) : 0
            if count > 0 {
                let failed = count / 20 + (random.chance(Double(count % 20) / 20) ? 1 : 0)
                let attempts = AttemptCounts(succeeded: count - failed, failed: failed)
                minutes.append(
                    .init(time: Double(minute * 60), length: 60, arrived: count, started: count, attempts: attempts)
                )
                let hour = Double(minute / 60 * 3600)
                if hours.last?.time != hour {
                    hours.append(.init(time: hour, length: 3600, arrived: 0, started: 0, attempts: .init()))
                }
                hours[hours.count - 1].arrived += count
                hours[hours.count - 1].started += count
                hours[hours.count - 1].attempts.add(attempts)
            }
            guard minute % 60 == 59 else { continue }
            let now = Double(minute * 60 + 60)
            let split =
                (max(now - 2 * 86_400, minutes.count < 180 ? 0 : minutes[minutes.count - 180].time) / 3600).rounded(.up)
                * 3600
            let periods = hours.prefix { $0.time < split } + minutes.suffix(180).drop { $0.time < split }
            let rules = NameRules(name: "n", periods: Array(periods), now: now)
            if rules.streak != nil || rules.missing(hearingSince: 0) != nil { found.append(minute / 60) }
        }
        return found
    }

    @Test(arguments: Sender.allCases, 1...2 as ClosedRange<UInt64>)
    func healthySendersRaiseNothing(sender: Sender, seed: UInt64) { #expect(findings(sender, seed: seed).isEmpty) }

    /// They stop at ten on a Tuesday.
    @Test(arguments: [(Sender.officeHours, 4), (.quietNights, 4), (.hourly, 4), (.nightlyBatch, 19)])
    func aSenderThatStopsIsFound(sender: Sender, hours: Int) throws {
        let stop = 15 * 24 + 9
        let first = try #require(findings(sender, seed: 1, stopsAt: stop * 60).first)
        #expect((stop...stop + hours).contains(first))
    }

    /// Whether `oldest-message` fires within two hours.
    private func fires(threshold: Double = 300, depth: (_ seconds: Double) -> Int) -> Bool {
        var states = AlertStates(resolveAfter: 30)
        var settings = OldestMessageRule.defaults
        var samples = [QueueSample]()
        settings.threshold = threshold
        return stride(from: 0.0, to: 7200, by: 20).contains { now in
            let ready = depth(now)
            samples.append(
                .init(queue: "q", time: now, ready: ready, unacknowledged: 0, consumers: 1, published: 0, delivered: 0)
            )
            var inputs = AlertInputs(now: now)
            inputs.broker.time = now + 1
            inputs.broker.queues = [
                FindingsTests.queue("q") {
                    $0.ready = ready
                    $0.oldest = ready > 0 ? 0 : nil
                    $0.backlog = Backlog(samples, ready: ready, now: now)
                }
            ]
            let readings = OldestMessageRule.readings(inputs, settings)
            return !states.step(OldestMessageRule.self, settings, readings, now: now).fired.isEmpty
        }
    }

    @Test func onlyADrainingBacklogIsExcused() {
        func batch(_ seconds: Double) -> Int { max(0, Int(min(seconds * 100, 6000) - seconds)) }
        #expect(!fires(depth: batch))
        #expect(fires(threshold: 600, depth: batch), "the operator's own limit")
        #expect(fires { batch(min($0, 1000)) }, "it has stopped draining")
        #expect(fires { 1_000_000 - Int($0) }, "it would take days")
        #expect(fires { Int($0 / 60) * 100 + 100 - Int($0 * 1.5) }, "each minute brings more than is finished")
    }

    @Test func aBacklogShowsWhenItWillBeGone() {
        let samples = [(0.0, 0), (10, 900), (40, 870)].map {
            QueueSample(queue: "q", time: $0, ready: $1, unacknowledged: 0, consumers: 1, published: 0, delivered: 0)
        }
        #expect(Backlog(samples, ready: 840, now: 70)?.text == "empty in 14 min")
        #expect(Backlog(samples, ready: 2000, now: 70)?.text == "growing")
    }
}
