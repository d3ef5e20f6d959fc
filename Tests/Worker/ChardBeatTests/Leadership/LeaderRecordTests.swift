import ChardConsul
import ChardHTTP
import Foundation
import Testing

@testable import ChardBeat

@Suite struct LeaderRecordTests {
    @Test func locksOfConsulTellWhoLeadsSinceWhen() throws {
        func entry(_ key: String, _ value: String, session: String? = nil) -> [String: Any] {
            var entry: [String: Any] = ["Key": key, "ModifyIndex": 7]
            entry["Value"] = Data(value.utf8).base64EncodedString()
            entry["Session"] = session
            return entry
        }
        let data = try JSONSerialization.data(withJSONObject: [
            entry("chard/leaders/chard/beat/lock", "1800000000123 a, pid 7", session: "s"),
            entry("chard/leaders/chard/scaler/lock", "1800000000123 a, pid 7"),
            entry("chard/own/job", "", session: "s"), entry("chard/settings/worker/concurrency", "4"),
            entry("chard/leaders/", ""),
        ])
        let found = LeaderRecord.all(try JSONDecoder().decode([ConsulEntry].self, from: data), below: "chard/")
        #expect(found.map(\.name) == ["beat", "scaler", "own/job"])
        #expect(found.map(\.holder) == ["a, pid 7", nil, "an unnamed process"])
        #expect(found.map(\.since) == [1_800_000_000.123, nil, nil])
    }
}
