import ChardHistory
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

struct TaskSearchTests {
    /// In either form of the query.
    @Test(arguments: ["state=FAILURE&state=REVOKED", "state=failure,revoked"])
    func severalStatesAreFound(query: String) {
        #expect((try? TaskSearch(query: query).filter(now: 0).states) == ["FAILURE", "REVOKED"])
    }

    /// Older URLs without a zone mean UTC. A form sends its zone.
    @Test func aSearchMeansTheSameForEverybody() throws {
        let old = TaskSearch(query: "from=2026-11-21T21:00")
        let new = TaskSearch(query: "from=2026-11-21T22:00&zone=Europe/Berlin")
        for search in [old, new, TaskSearch(query: String(Format.query(new.pairs()).dropFirst()))] {
            #expect(try search.filter(now: 0).from == 1_795_294_800.0)
        }
    }
}
