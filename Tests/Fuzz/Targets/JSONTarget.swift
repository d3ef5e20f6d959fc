import CeleryProtocol

/// JSON: values survive being written and read, and the fast decoder agrees with the general one.
enum JSONTarget {
    private struct Sample: Decodable, Equatable {
        var a: Int?
        var b: String?
        var c: [Sample]?
        var d: [String: UInt8]?
        var e: Bool?
    }

    static func run(_ bytes: [UInt8]) {
        _ = PythonRepr.repr(json: bytes)
        _ = (try? ResultMeta(json: bytes))?.doneAt
        let decoder = CeleryDecoder()
        let direct = try? decoder.decode(Sample.self, json: bytes)
        _ = try? decoder.decode([Double].self, json: bytes)
        guard let value = try? JSONParser.parse(bytes) else { return }
        precondition(direct == (try? decoder.decode(Sample.self, from: value)), "the two decoders disagree")
        _ = PythonRepr.repr(value)
        _ = PythonRepr.full(value)
        _ = ExceptionRecord(value)?.traceback()
        _ = value.stringValue.flatMap(Timestamp.init(iso:))
        let written = JSONWriter.bytes(value)
        precondition((try? JSONParser.parse(written)).map(JSONWriter.bytes) == written, "JSON does not round-trip")
    }
}
