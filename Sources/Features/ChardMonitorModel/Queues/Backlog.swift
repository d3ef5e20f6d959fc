/// Whether a queue's waiting messages are growing or shrinking.
package struct Backlog: Sendable, Hashable {
    /// Messages per second, negative while it shrinks.
    private var rate: Double
    private var ready: Double
    /// The seconds over which that was measured.
    private var span: Double

    /// Nil if the queue is empty, or has not been watched for long enough.
    ///
    /// - Parameter samples: The oldest first.
    package init?(_ samples: [QueueSample], ready: Int, now: Double) {
        let current = samples[(samples.lastIndex { $0.ready == 0 } ?? samples.startIndex)...]
        guard ready > 0, let peak = current.reversed().max(by: { $0.ready < $1.ready }) else { return nil }
        // A batch shrinks from its peak, however fast it has grown.
        let start = max(now - 300, peak.ready > ready && now - peak.time >= 15 ? peak.time : 0)
        guard let first = current.first(where: { $0.time >= start }), now - first.time >= 15 else { return nil }
        span = now - first.time
        self.ready = Double(ready)
        rate = Double(ready - first.ready) / span
    }

    /// Seconds until the queue is empty at this rate.
    package var remaining: Double? { rate < 0 ? ready / -rate : nil }

    package var isGrowing: Bool { rate * span >= max(20, ready / 20) }

    /// Whether it has been shrinking for a while, and fast enough for a nightly batch.
    package var isDraining: Bool { span >= 120 && remaining ?? .infinity < 12 * 3600 }

    /// `empty in 12 min`, or `growing`.
    package var text: String? {
        guard let remaining, remaining < 7 * 86_400 else { return isGrowing ? "growing" : nil }
        let unit = remaining < 90 ? 5.0 : 60
        return "empty in \(Format.duration((remaining / unit).rounded(.up) * unit))"
    }
}
