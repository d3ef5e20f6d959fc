/// Whether a queue's waiting messages are growing or shrinking.
package struct Backlog: Sendable, Hashable {
    /// The change in messages per second, which is negative while the backlog shrinks.
    private var rate: Double
    /// The number of waiting messages.
    private var ready: Double
    /// The seconds over which the rate was measured.
    private var span: Double

    /// The rate is measured over at least `minSpan` and at most `maxSpan` seconds.
    private static let minSpan = 15.0
    private static let maxSpan = 300.0

    /// Nil if the queue is empty, or has not been watched for long enough.
    ///
    /// - Parameter samples: The queue's samples, the oldest first.
    package init?(_ samples: [QueueSample], ready: Int, now: Double) {
        let lastEmpty = samples.lastIndex { $0.ready == 0 } ?? samples.startIndex
        let current = samples[lastEmpty...]
        guard ready > 0, let peak = current.reversed().max(by: { $0.ready < $1.ready }) else { return nil }

        // A batch shrinks from its peak, however fast it has grown.
        let isPastPeak = peak.ready > ready && now - peak.time >= Self.minSpan
        let start = max(now - Self.maxSpan, isPastPeak ? peak.time : 0)
        guard let first = current.first(where: { $0.time >= start }), now - first.time >= Self.minSpan else {
            return nil
        }

        span = now - first.time
        self.ready = Double(ready)
        rate = Double(ready - first.ready) / span
    }

    /// Seconds until the queue is empty at this rate.
    package var remaining: Double? { rate < 0 ? ready / -rate : nil }

    /// Whether the backlog has grown by at least 20 messages, and by at least 5% of its size.
    package var isGrowing: Bool { rate * span >= max(20, ready / 20) }

    /// Whether the backlog has been shrinking for a while, and fast enough for a nightly batch.
    package var isDraining: Bool { span >= 120 && (remaining ?? .infinity) < 12 * 3600 }

    /// A short description, such as `empty in 12 min` or `growing`. It is nil if the backlog is steady.
    package var text: String? {
        guard let remaining, remaining < 7 * 86_400 else { return isGrowing ? "growing" : nil }
        let unit = remaining < 90 ? 5.0 : 60
        return "empty in \(Format.duration((remaining / unit).rounded(.up) * unit))"
    }
}
