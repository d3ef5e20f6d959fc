/// A prefetch limit that several consumers share, and the order in which they get its room.
final class RedisWindow {
    /// After this many fetches that have left nothing for it, a consumer goes before queues of a higher priority.
    private static let maxSkippedFetches = 32

    /// Whether messages are fetched in kombu's order. The priorities of the tasks count first, and a queue waits
    /// for as long as a higher one has messages.
    let keepsKombuOrder: Bool
    /// 0 for no limit.
    var limit = 0
    var heldCount = 0
    /// While the window is closed, it has no room.
    var isClosed = false
    private var round = 0
    /// When each queue last got messages, and how many. By name, because a worker often replaces its consumers.
    private var turns: [String: (round: Int, count: Int)] = [:]

    init(keepsKombuOrder: Bool) { self.keepsKombuOrder = keepsKombuOrder }

    var room: Int {
        guard !isClosed else { return 0 }
        return limit == 0 ? RedisConsumer.maxPrefetch : max(0, limit - heldCount)
    }

    /// The consumers that fetch next, in their order.
    func fetchers(among consumers: [RedisConsumer]) -> [RedisConsumer] {
        let fetchers = consumers.filter(\.needsFetch)
        guard keepsKombuOrder, consumers.count > 1, fetchers.contains(where: { $0.window != nil }) else {
            return fetchers.count > 1 && limit > 0 ? fetchers.sorted { rank(of: $0) > rank(of: $1) } : fetchers
        }
        round += 1
        // A consumer whose own prefetch is full gets nothing, but its messages still hold back those of a lower rank.
        let all = consumers.filter { $0.needsFetch || $0.window != nil && $0.wantsFetch }
        return all.sorted { kombuRank(of: $0) > kombuRank(of: $1) }
    }

    func noteFetch(of consumer: RedisConsumer, count: Int) {
        if keepsKombuOrder, count > 0 { turns[consumer.queue] = (round, count) }
    }

    /// Holds back the consumers that have asked for messages and still have some in their queue, because the same fetch
    /// would give them nothing again.
    func noteEmptyFetch(of fetches: [RedisSessionConnection.Fetch]) {
        guard keepsKombuOrder else { return }
        let shared = fetches.filter { $0.consumer.window != nil && $0.consumer.wantsFetch }
        guard shared.contains(where: { $0.wanted == 0 }), !fetches.contains(where: \.consumer.isCancelled) else {
            return
        }
        for fetch in shared { fetch.consumer.isHeldBack = fetch.wanted > 0 }
    }

    private func rank(of consumer: RedisConsumer) -> (priority: Int, skippedFetches: Int) {
        let isStarved = consumer.skippedFetches >= Self.maxSkippedFetches
        return (isStarved ? .max : consumer.priority, consumer.skippedFetches)
    }

    /// Among equals, the queue that was served last goes last.
    private func kombuRank(of consumer: RedisConsumer) -> (Int, Int, Int) {
        let turn = turns[consumer.queue] ?? (round: 0, count: 0)
        return (consumer.priority, -turn.round, -turn.count)
    }
}
