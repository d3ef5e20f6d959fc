import Foundation

/// How often durations of about each length came: buckets that each are a twelfth of a doubling wide, from 0.1 ms to
/// about 12 days, so that percentiles are right to 3 %.
struct LogHistogram: Sendable, Hashable {
    private static let perDoubling = 12.0
    private static let shortest = 1e-4
    private static let last = 400

    private struct Entry: Hashable {
        var bucket: Int
        var count: Int
    }

    /// In order; buckets that nothing lies in are missing.
    private var entries: [Entry] = []

    var isEmpty: Bool { entries.isEmpty }
    var total: Int { entries.reduce(0) { $0 &+ $1.count } }

    /// Negative and foreign numbers are not counted.
    mutating func add(_ seconds: Double) {
        guard seconds.isFinite, seconds >= 0 else { return }
        let bucket = min(Int(log2(max(seconds, Self.shortest) / Self.shortest) * Self.perDoubling), Self.last)
        let index = entries.firstIndex { $0.bucket >= bucket } ?? entries.endIndex
        if index < entries.endIndex, entries[index].bucket == bucket {
            entries[index].count &+= 1
        } else {
            entries.insert(Entry(bucket: bucket, count: 1), at: index)
        }
    }

    mutating func add(_ other: LogHistogram) {
        guard !entries.isEmpty else {
            entries = other.entries
            return
        }
        var (merged, rest) = ([Entry](), other.entries[...])
        merged.reserveCapacity(entries.count + rest.count)
        for var entry in entries {
            while let next = rest.first, next.bucket < entry.bucket { merged.append(rest.removeFirst()) }
            if let next = rest.first, next.bucket == entry.bucket {
                entry.count &+= next.count
                rest.removeFirst()
            }
            merged.append(entry)
        }
        entries = merged + rest
    }

    func subtracting(_ other: LogHistogram) -> LogHistogram {
        var rest = self
        rest.add(LogHistogram(entries: other.entries.map { Entry(bucket: $0.bucket, count: -$0.count) }))
        return LogHistogram(entries: rest.entries.filter { $0.count > 0 })
    }

    /// All durations together; seconds.
    var sum: Double { entries.reduce(0) { $0 + Double($1.count) * Self.middle($1.bucket) } }

    /// Nil when nothing was counted.
    var percentiles: Percentiles? {
        let total = total
        guard total > 0 else { return nil }
        func value(_ share: Double) -> Double {
            var seen = 0
            for entry in entries {
                seen &+= entry.count
                if Double(seen) >= share * Double(total) { return Self.middle(entry.bucket) }
            }
            return Self.middle(entries.last?.bucket ?? 0)
        }
        return Percentiles(p50: value(0.5), p95: value(0.95), p99: value(0.99))
    }

    private static func middle(_ bucket: Int) -> Double { shortest * exp2((Double(bucket) + 0.5) / perDoubling) }

    // MARK: On disk

    /// Pairs of the distance to the bucket before and the count, seven bits to a byte.
    var bytes: Data {
        var (bytes, before) = (Data(), 0)
        for entry in entries {
            Self.append(entry.bucket - before, to: &bytes)
            Self.append(entry.count, to: &bytes)
            before = entry.bucket
        }
        return bytes
    }

    init() {}

    private init(entries: [Entry]) { self.entries = entries }

    /// What can't be read is left out.
    init(_ bytes: Data) {
        entries.reserveCapacity(bytes.count / 2)
        var (number, shift, distance) = (0, 0, Int?.none)
        for byte in bytes where shift < 56 {
            number |= Int(byte & 0x7F) << shift
            shift += 7
            guard byte < 0x80 else { continue }
            if let distance {
                let bucket = (entries.last?.bucket ?? 0) + distance
                // Distances are above 0 but for the first; what breaks the order is none of ours.
                guard bucket <= Self.last, entries.isEmpty || distance > 0 else { return }
                entries.append(Entry(bucket: bucket, count: number))
            }
            distance = distance == nil ? number : nil
            (number, shift) = (0, 0)
        }
    }

    private static func append(_ number: Int, to bytes: inout Data) {
        var rest = number
        while rest > 0x7F {
            bytes.append(UInt8(rest & 0x7F) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }
}
