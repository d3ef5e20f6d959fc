import CeleryProtocol
import CeleryWorker
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardHistory
@testable import ChardMonitorModel

struct BeatEvidenceTests {
    private static let now = 1_800_000_000.0

    /// Of an entry that is due every ten seconds. The lists hold the ages of its tasks.
    private func evidence(celery: [Double] = [], chard: [Double] = []) throws -> BeatEvidence {
        let yaml = "queues: {celery: {}}\nbeat: {entries: {water: {task: water, schedule: 10s}}}"
        let entries = try WorkerConfiguration.parse(yaml, file: "queues.yaml").beat.entries
        let arrivals =
            celery.map { History.Arrival(id: "00000000-0000-4000", time: Self.now - $0) }
            + chard.map { History.Arrival(id: "00000000-0000-5000", time: Self.now - $0) }
        let sorted = arrivals.sorted { $0.time > $1.time }
        return BeatEvidence(entries, arrivals: ["water": sorted], now: Self.now)
    }

    @Test(arguments: [true, false]) func celerysBeatIsHealthy(hasChardStopped: Bool) throws {
        let condition = try evidence(celery: [1, 11, 21, 31]).condition(of: hasChardStopped ? .stopped : .unknown)
        #expect(condition == .ok("not Chard's"))
    }

    /// Its scheduler may have disabled the entry.
    @Test(arguments: [ScheduleOwner.unknown, .notStarted, .celery(reason: "")])
    func anotherBeatsMissingTaskIsNotJudged(owner: ScheduleOwner) throws {
        let condition = try evidence(celery: [100, 110, 120, 130]).condition(of: owner)
        #expect(condition.problem == nil && !condition.isChecked)
    }

    @Test func theAppsOwnCallsDoNotHideThatChardsBeatHasStopped() throws {
        #expect(try evidence(celery: [1, 4, 19, 22]).condition(of: .stopped).state == .failing)
    }

    @Test func aSupervisedBeatHasStoppedUnlessAPlainOneHasSentSince() throws {
        func record(leader: String? = nil, age: Double) -> CeleryBeatRecord {
            let time = Timestamp(microsecondsSince1970: Int64((Self.now - age) * 1e6))
            return CeleryBeatRecord(leader: leader, lastSeen: time, key: "")
        }
        let onSchedule = try evidence(celery: [5, 15, 25, 35])
        #expect(onSchedule.showsEnd(of: record(age: 4)))
        #expect(!onSchedule.showsEnd(of: record(age: 60)))
        #expect(try !evidence().showsEnd(of: record(leader: "host", age: 1)))
    }

    @Test func twoBeatsAreReportedButNotAReplacement() throws {
        #expect(try evidence(celery: [1, 11, 21, 31], chard: [4, 14]).twice == ["water"])
        #expect(try evidence(celery: [9, 19, 29, 39], chard: [1]).twice.isEmpty)
    }
}
