import CeleryProtocol

@testable import ChardDurableProcesses

/// The expressions of durable processes, in both versions of the language, parsed and evaluated.
enum ExpressionTarget {
    /// The names that the seeds use, and extreme values.
    private static let values: CeleryValue = [
        "n": 7, "zero": 0, "half": 0.5, "big": .bigInt("1180591620717411303424"), "name": " Ann Lee ", "nothing": nil,
        "tags": ["b", "A", "c"], "numbers": [3, -1, 2.5], "lines": [["sku": "x", "n": 2, "box": ["kg": 1]]],
        "user": ["id": 4, "first name": "Ann"], "price": .decimal("99.50"), "rate": .decimal("0.19"),
        "cent": .decimal("-0.01"), "huge": .decimal("1E+999999"), "nan": .double(.nan), "inf": .double(.infinity),
        "min": .int(.min), "max": .int(.max), "noon": .datetime("2026-03-01T12:00:00+00:00"),
        "day": .date("2026-03-01"), "opens": .time("09:30:00"), "raw": .bytes([1]),
    ]

    static func run(_ bytes: [UInt8]) {
        let text = String(decoding: bytes, as: UTF8.self)
        let lookup: Template.Lookup = { path throws(TemplateError) in
            try values.value(at: [path.root] + path.keys, of: path)
        }
        _ = (try? Template(.string(text)).value(lookup)).map(JSONWriter.bytes)
        _ = try? Condition(text).isTrue(lookup)
        _ = try? Condition(legacy: text).isTrue(lookup)
    }
}
