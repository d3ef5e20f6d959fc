import Synchronization
import Testing

@testable import ChardState

struct SessionSlotsTests {
    /// Slots with room for three small sessions.
    private struct Cache {
        var slots = SessionSlots(maxBytes: 3 * (SessionSlots.overhead + 10), maxAge: .seconds(60))
        var now = ContinuousClock.now
        let closed = Names()

        mutating func open(_ name: String, partition: Int = 0, epoch: Int = 0) -> SessionCache.Ticket? {
            switch slots.open(Array(name.utf8), in: .init(partition: partition, epoch: epoch), now: now) {
            case .pending: return nil
            case .ready(let ticket): return ticket
            case .new(let ticket):
                slots.subscribed(ticket) { [closed] in closed.all.withLock { $0.append(name) } }
                return ticket
            }
        }

        mutating func store(_ ticket: SessionCache.Ticket?, version: Int, bytes: Int = 10, ttl: Duration? = nil) {
            let document = StateDocument(name: "", version: version, data: Array(repeating: 0, count: bytes))
            if let ticket { slots.store(document, timeToLive: ttl, ticket) }
        }

        mutating func fill(_ name: String, version: Int = 1, bytes: Int = 10, ttl: Duration? = nil, partition: Int = 0)
        {
            let ticket = open(name, partition: partition)
            store(ticket, version: version, bytes: bytes, ttl: ttl)
        }

        mutating func hear(_ name: String, version: Int?) {
            slots.invalidate(Array(name.utf8), writtenVersion: version)
        }

        mutating func versions(_ names: String..., partition: Int = 0, epoch: Int = 0) -> [Int] {
            let scope = SessionCache.Scope(partition: partition, epoch: epoch)
            return names.map { slots.document(Array($0.utf8), in: scope, now: now)?.version ?? 0 }
        }
    }

    private final class Names: Sendable {
        let all = Mutex<[String]>([])
        var list: [String] { all.withLock { $0 } }
    }

    @Test func theLeastRecentlyUsedSessionIsEvictedAndUnsubscribed() {
        var cache = Cache()
        for name in ["a", "b", "c"] { cache.fill(name) }
        _ = cache.versions("a")
        cache.fill("d")
        let versions = cache.versions("a", "b", "c", "d")
        #expect(versions == [1, 0, 1, 1])
        #expect(cache.closed.list == ["b"])
        #expect(cache.slots.documents == 3 && cache.slots.bytes == 3 * (SessionSlots.overhead + 10))
    }

    @Test func anOversizedSessionEvictsNothing() {
        var cache = Cache()
        cache.fill("a")
        cache.fill("large", bytes: 100_000)
        let versions = cache.versions("a", "large")
        #expect(versions == [1, 0])
    }

    @Test func onlyNewerWritesAndOtherChangesInvalidate() {
        var cache = Cache()
        for name in ["own", "newer", "deleted"] { cache.fill(name, version: 5) }
        cache.hear("own", version: 4)
        cache.hear("own", version: 5)
        cache.hear("newer", version: 6)
        cache.hear("deleted", version: nil)
        let versions = cache.versions("own", "newer", "deleted")
        #expect(versions == [5, 0, 0])
    }

    @Test(arguments: [(5, 5), (6, 0), (nil, 0)] as [(Int?, Int)])
    func aReplyThatAnAnnouncementOvertookIsKeptOnlyIfCurrent(announced: Int?, cached: Int) {
        var cache = Cache()
        let ticket = cache.open("a")
        cache.hear("a", version: announced)
        cache.store(ticket, version: 5)
        let versions = cache.versions("a")
        #expect(versions == [cached])
    }

    @Test func aReplyFromBeforeALostConnectionIsDropped() {
        var cache = Cache()
        let ticket = cache.open("a")
        cache.slots.retain(partitions: [], now: cache.now)
        _ = cache.open("a")
        cache.store(ticket, version: 5)
        let versions = cache.versions("a")
        #expect(versions == [0])
    }

    @Test func copiesExpireWithTheSessionOrAtTheMaximumAge() {
        var cache = Cache()
        cache.fill("short", ttl: .seconds(5))
        cache.fill("long", ttl: .seconds(500))
        cache.now += .seconds(5)
        let early = cache.versions("short", "long")
        cache.now += .seconds(55)
        let late = cache.versions("long")
        #expect(early == [0, 1] && late == [0])
        cache.slots.retain(partitions: [0], now: cache.now + .seconds(5))
        #expect(cache.slots.bytes == 0 && cache.slots.documents == 0)
    }

    @Test func onlyTheSessionsOfAMovedPartitionAreDropped() {
        var cache = Cache()
        cache.fill("stays", partition: 0)
        cache.fill("moves", partition: 1)
        cache.slots.retain(partitions: [0], now: cache.now)
        let versions =
            cache.versions("stays") + cache.versions("moves", partition: 1) + cache.versions("stays", epoch: 1)
        #expect(versions == [1, 0, 0])
        #expect(cache.closed.list == ["moves"])
    }
}
