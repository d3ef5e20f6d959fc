@testable import ChardSettings
import Logging
import Testing

@testable import CeleryWorker
@testable import ChardBeat
@testable import ChardConfig

@Suite("Settings that a running worker follows")
struct FollowedSettingTests {
    private func read(_ path: String, _ text: String) throws -> FollowedSetting {
        try FollowedSetting(try FollowedSetting.Subject(path), text)
    }

    @Test func theyAreRead() throws {
        #expect(try read("worker/log_level", " WARN\n") == .logLevel(.warning))
        #expect(try read("worker/concurrency", "4") == .concurrency(4))
        #expect(try read("worker/autoscale", "8,2") == .autoscale(Autoscale(8, 2)))
        #expect(try read("tasks/a.b/rate_limit", "10/s") == .rateLimit(task: "a.b", .on("10/s")))
        #expect(try read("tasks/a.b/rate_limit", "none") == .rateLimit(task: "a.b", .off))
    }

    @Test(arguments: [
        ("worker/log_level", "loud"), ("worker/concurrency", "0"), ("worker/concurrency", "many"),
        ("worker/autoscale", ""), ("tasks/a/rate_limit", "10/y"), ("worker/hostname", "x"),
        ("tasks//rate_limit", "1/s"),
        ("tasks/a/b/rate_limit", "1/s"), ("", ""), ("worker", "1"),
    ])
    func whatIsWrongIsRefused(path: String, text: String) {
        #expect(throws: FollowedSetting.Problem.self) { try read(path, text) }
    }

    @Test("A change of the level reaches every copy of the logger but those with a level of their own")
    func levels() {
        let level = LogLevelSwitch(.info)
        let logger = CeleryLogHandler.logger(level)
        var own = logger
        own.logLevel = .error
        level.set(.debug)
        #expect(logger.logLevel == .debug && own.logLevel == .error)
        level.set(.critical)
        #expect(logger.logLevel == .critical)
    }

    @Test(arguments: [("17 host, pid 4", 17), ("", 0), ("x y", 0), ("1732234567890 h", 1_732_234_567_890)])
    func fencesAreRead(value: String, fence: Int) { #expect(ConsulLeaderLock.fence(of: value) == fence) }
}
