/// The decisions of the ``SessionCache``, without I/O or a clock.
///
/// A session has a slot while the worker listens for its changes. The slot holds a document unless that is outdated.
struct SessionSlots {
    typealias Instant = ContinuousClock.Instant
    /// Bytes, because Swift's strings treat some different Redis keys as equal.
    typealias Name = [UInt8]

    private struct Slot {
        let id: Int
        let scope: SessionCache.Scope
        var lastUse: Instant
        /// Ends the subscription; nil until that is confirmed.
        var unsubscribe: (@Sendable () -> Void)?
        var content: (document: StateDocument, until: Instant)?
        /// Counts invalidations.
        var generation = 0
        /// The version that the last invalidation announced, if it was a write.
        var announced: Int?
    }

    /// An estimate of the memory for a slot and its subscription.
    static let overhead = 2_048

    private let maxBytes: Int
    private let maxAge: Duration
    private var slots = RecentlyUsed<Name, Slot>()
    private var lastID = 0
    private var partitions: Set<Int> = []
    private(set) var bytes = 0
    private(set) var documents = 0

    init(maxBytes: Int, maxAge: Duration) {
        self.maxBytes = maxBytes
        self.maxAge = maxAge
    }

    mutating func document(_ name: Name, in scope: SessionCache.Scope, now: Instant) -> StateDocument? {
        guard var slot = slots[name], slot.scope == scope, let content = slot.content, now < content.until else {
            return nil
        }
        slot.lastUse = now
        slots.use(name, slot)
        return content.document
    }

    // MARK: Filling

    enum Opening {
        case ready(SessionCache.Ticket)
        /// The caller must subscribe, and then call `subscribed` or `close`.
        case new(SessionCache.Ticket)
        /// Another caller is subscribing.
        case pending
    }

    mutating func open(_ name: Name, in scope: SessionCache.Scope, now: Instant) -> Opening {
        if var slot = slots[name], slot.scope == scope {
            guard slot.unsubscribe != nil else { return .pending }
            slot.lastUse = now
            slots.use(name, slot)
            return .ready(SessionCache.Ticket(name: name, slot: slot.id, generation: slot.generation, time: now))
        }
        remove(name)
        lastID += 1
        slots.use(name, Slot(id: lastID, scope: scope, lastUse: now))
        partitions.insert(scope.partition)
        bytes += Self.overhead
        evict()
        return .new(SessionCache.Ticket(name: name, slot: lastID, generation: 0, time: now))
    }

    mutating func subscribed(_ ticket: SessionCache.Ticket, unsubscribe: @escaping @Sendable () -> Void) {
        guard var slot = slots[ticket.name], slot.id == ticket.slot else { return unsubscribe() }
        slot.unsubscribe = unsubscribe
        slots.replace(ticket.name, with: slot)
    }

    /// Keeps a document that was read or written after the ticket was issued, unless a later change was announced.
    mutating func store(_ document: StateDocument, timeToLive: Duration?, _ ticket: SessionCache.Ticket) {
        guard var slot = slots[ticket.name] else { return }
        let isCurrent = slot.generation == ticket.generation || slot.announced == document.version
        let isNewest = document.version >= slot.content?.document.version ?? 0
        guard slot.id == ticket.slot, isCurrent, isNewest, document.data.count + Self.overhead <= maxBytes else {
            return invalidate(ticket.name)
        }
        empty(&slot)
        // Counted from before the request, so that the copy never outlives the original.
        slot.content = (document, ticket.time + min(timeToLive ?? maxAge, maxAge))
        bytes += document.data.count
        documents += 1
        slots.replace(ticket.name, with: slot)
        evict()
    }

    // MARK: Emptying

    /// - Parameters:
    ///   - name: The session.
    ///   - version: The version of an announced write. The cached document stays if it is at least as new.
    mutating func invalidate(_ name: Name, writtenVersion version: Int? = nil) {
        guard var slot = slots[name] else { return }
        if let version, let cached = slot.content?.document.version, version <= cached { return }
        empty(&slot)
        slot.generation += 1
        slot.announced = version
        slots.replace(name, with: slot)
    }

    mutating func close(_ ticket: SessionCache.Ticket) {
        if slots[ticket.name]?.id == ticket.slot { remove(ticket.name) }
    }

    /// Removes the sessions of all other partitions, and those that have not been used for `maxAge`.
    mutating func retain(partitions owned: Set<Int>, now: Instant) {
        if !partitions.isSubset(of: owned) {
            for name in slots.keys(where: { !owned.contains($0.scope.partition) }) { remove(name) }
            partitions.formIntersection(owned)
        }
        while let name = slots.oldest, let slot = slots[name], now - slot.lastUse >= maxAge { remove(name) }
    }

    private mutating func evict() {
        while bytes > maxBytes, let name = slots.oldest { remove(name) }
    }

    private mutating func remove(_ name: Name) {
        guard var slot = slots.remove(name) else { return }
        empty(&slot)
        bytes -= Self.overhead
        slot.unsubscribe?()
    }

    private mutating func empty(_ slot: inout Slot) {
        guard let content = slot.content else { return }
        bytes -= content.document.data.count
        documents -= 1
        slot.content = nil
    }
}
