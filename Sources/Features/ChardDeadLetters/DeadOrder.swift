/// What is to be done with which dead letters.
package struct DeadOrder: Sendable {
    package enum Selection: Sendable, Hashable {
        case all
        case group(String)
        case one(String)
        case matching(DeadFilter)
    }

    package enum Deed: Sendable {
        /// Back to the queue it comes from, changed first if somebody has edited it.
        case requeue(DeadEdit?)
        case drop

        package var isDrop: Bool { if case .drop = self { true } else { false } }
    }

    package var queue: String
    package var selection: Selection
    package var deed: Deed
    /// Messages per second at most; nil: as fast as it goes.
    package var rate: Double?
    package var who: String

    package init(queue: String, selection: Selection, deed: Deed, rate: Double? = nil, who: String) {
        (self.queue, self.selection, self.deed, self.rate, self.who) = (queue, selection, deed, rate, who)
    }

    func selects(_ message: DeadMessage) -> Bool {
        switch selection {
        case .all: true
        case .group(let fingerprint): message.fingerprint == fingerprint
        case .one(let key): message.key == key
        case .matching(let filter): filter.selects(message)
        }
    }
}
