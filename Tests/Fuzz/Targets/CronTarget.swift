import CeleryProtocol
import ChardSettings
import Foundation

@testable import ChardConfig

/// Crontabs: every accepted one has a next run, which is in the future.
enum CronTarget {
    /// Its clocks change by half an hour.
    private static let zone = TimeZone(identifier: "Australia/Lord_Howe") ?? .gmt
    private static let now = Timestamp(microsecondsSince1970: 1_775_314_000_000_000)

    static func run(_ bytes: [UInt8]) {
        guard let crontab = try? Crontab(String(decoding: bytes, as: UTF8.self)) else { return }
        precondition(crontab.next(after: now, in: zone).map { $0 > now } == true, "the crontab never runs")
        precondition((try? Crontab(crontab.description)) == crontab, "the crontab does not round-trip")
    }
}
