import CeleryProtocol
import Testing

@testable import ProcessEngine

/// The parts of the engine that need no database.
struct EnginePartsTests {
    @Test(
        arguments: [
            [.double(.infinity), .double(-.infinity)], ["__chard__": "nan"], ["__type__": "mine", "__value__": 1],
            ["a": ["__chard__": [["b", .double(.infinity)]]]], "NaN",
        ] as [CeleryValue]
    )
    func storedValuesComeBackUnchanged(value: CeleryValue) throws {
        let bytes = StoredJSON.bytes(value)
        #expect(!String(decoding: bytes, as: UTF8.self).contains("Infinity"))
        #expect(try StoredJSON.parse(bytes) == value)
    }

    @Test func aProcessIsInOneBatchAtATimeAndTimersComeFirst() throws {
        func request(_ id: String, _ command: ProcessCommand = .admit) -> ProcessRequest {
            ProcessRequest(id, .command(command), waitsForDatabase: false)
        }
        var pending = RequestQueue()
        var startsLoop = [pending.add(request("a"))]
        let first = pending.next(after: []) ?? []
        startsLoop += [pending.add(request("a")), pending.add(request("b")), pending.add(request("c", .fireTimers))]
        #expect(startsLoop == [true, false, true, false])
        let second = pending.next(after: []) ?? []
        #expect(second.map(\.id) == ["c", "b"])
        let blocked = pending.next(after: second)
        let third = pending.next(after: first)
        #expect(blocked == nil && third?.map(\.id) == ["a"])
    }

    @Test func theCacheKeepsWhatIsUsed() {
        let cache = RecentCache<Int>(size: 8)
        for number in 0..<100 {
            cache.insert(number, size: 1, for: "\(number)")
            #expect(cache["0"] == 0)
        }
        #expect(cache["50"] == nil && cache["99"] == 99)
    }
}
