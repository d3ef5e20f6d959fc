/// Writes Prometheus' text format 0.0.4: each family once, with its HELP and TYPE, and its samples together
/// (https://prometheus.io/docs/instrumenting/exposition_formats/).
package struct PrometheusText {
    package enum Kind: String {
        case counter, gauge, histogram
    }

    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    package private(set) var bytes: [UInt8] = []
    private var name: [UInt8] = []

    package init(reserving capacity: Int = 0) { bytes.reserveCapacity(capacity) }

    package var count: Int { bytes.count }

    /// What has been written since the last time.
    package mutating func take() -> [UInt8] {
        defer { bytes.removeAll(keepingCapacity: true) }
        return bytes
    }

    /// Begins a family; the samples that follow are its.
    package mutating func family(_ name: String, _ kind: Kind, _ help: String) {
        self.name = Array(name.utf8)
        bytes += "# HELP \(name) ".utf8
        for byte in help.utf8 {
            switch byte {
            case UInt8(ascii: "\\"): bytes += "\\\\".utf8
            case UInt8(ascii: "\n"): bytes += "\\n".utf8
            default: bytes.append(byte)
            }
        }
        bytes += "\n# TYPE \(name) \(kind.rawValue)\n".utf8
    }

    /// - Parameters:
    ///   - labels: As `labels(_:)` makes them.
    ///   - suffix: Of a histogram's sample: `_bucket`.
    package mutating func sample(_ labels: [UInt8], suffix: [UInt8] = [], _ value: Int) {
        begin(labels, suffix)
        end(value)
    }

    /// The samples of one series that differ in their last label. There may be hundreds of thousands, so that nothing here is
    /// generic: over modules that would cost ten times as much.
    ///
    /// - Parameters:
    ///   - more: That label of each value, as `lastLabel` makes it.
    ///   - skipsZeros: Leaves out what has never been counted.
    package mutating func samples(
        _ labels: [UInt8],
        suffix: [UInt8] = [],
        _ more: [[UInt8]],
        _ values: [Int],
        skipsZeros: Bool = false
    ) {
        let begin = name + suffix + [UInt8(ascii: "{")] + labels
        for index in values.indices where !skipsZeros || values[index] != 0 {
            bytes += begin
            if labels.isEmpty { bytes += more[index].dropFirst() } else { bytes += more[index] }
            end(values[index])
        }
    }

    /// `,le="0.5"} `
    package static func lastLabel(_ name: String, _ value: String) -> [UInt8] {
        [UInt8(ascii: ",")] + labels([(name, value)]) + "} ".utf8
    }

    private mutating func end(_ value: Int) {
        if value < 0 {
            bytes += String(value).utf8
        } else {
            var (first, rest) = (bytes.count, value)
            repeat {
                bytes.append(UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10))
                rest /= 10
            } while rest > 0
            var last = bytes.count - 1
            while first < last {
                bytes.swapAt(first, last)
                (first, last) = (first + 1, last - 1)
            }
        }
        bytes.append(UInt8(ascii: "\n"))
    }

    package mutating func sample(_ labels: [UInt8], suffix: [UInt8] = [], _ value: Double) {
        begin(labels, suffix)
        bytes += Self.number(value).utf8
        bytes.append(UInt8(ascii: "\n"))
    }

    package mutating func sample(_ labels: [(String, String)] = [], _ value: Double) {
        sample(Self.labels(labels), value)
    }

    private mutating func begin(_ labels: [UInt8], _ suffix: [UInt8]) {
        bytes += name
        bytes += suffix
        if !labels.isEmpty {
            bytes.append(UInt8(ascii: "{"))
            bytes += labels
            bytes.append(UInt8(ascii: "}"))
        }
        bytes.append(UInt8(ascii: " "))
    }

    /// `task="a.b",worker="celery@host"`.
    package static func labels(_ labels: [(String, String)]) -> [UInt8] {
        var bytes: [UInt8] = []
        for (name, value) in labels {
            if !bytes.isEmpty { bytes.append(UInt8(ascii: ",")) }
            bytes += "\(name)=\"".utf8
            escape(value, into: &bytes)
            bytes.append(UInt8(ascii: "\""))
        }
        return bytes
    }

    /// Bytes of a label's value at most; what is longer is cut.
    package static let maxLabel = 200

    /// Cut between characters, so that what is shown stays UTF-8.
    package static func bounded(_ value: String) -> String {
        guard value.utf8.count > maxLabel else { return value }
        var text = String(value.unicodeScalars.prefix(maxLabel))
        while text.utf8.count > maxLabel { text.unicodeScalars.removeLast() }
        return text
    }

    private static func escape(_ value: String, into bytes: inout [UInt8]) {
        for byte in bounded(value).utf8 {
            switch byte {
            case UInt8(ascii: "\\"): bytes += "\\\\".utf8
            case UInt8(ascii: "\""): bytes += "\\\"".utf8
            case UInt8(ascii: "\n"): bytes += "\\n".utf8
            default: bytes.append(byte)
            }
        }
    }

    private static func number(_ value: Double) -> String {
        switch value {
        case .infinity: "+Inf"
        case -.infinity: "-Inf"
        case _ where value.isNaN: "NaN"
        case _ where value == value.rounded() && abs(value) < 1e15: String(Int(value))
        default: "\(value)"
        }
    }
}
