import CeleryProtocol

/// MessagePack: values survive being written and read.
enum MessagePackTarget {
    static func run(_ bytes: [UInt8]) {
        guard let value = try? MessagePackDecoder.parse(bytes) else { return }
        _ = JSONWriter.bytes(value)
        _ = PythonRepr.repr(value)
        guard let written = encoded(value) else { return }
        precondition(
            (try? MessagePackDecoder.parse(written)).flatMap(encoded) == written,
            "MessagePack does not round-trip"
        )
    }

    private static func encoded(_ value: CeleryValue) -> [UInt8]? {
        var bytes: [UInt8] = []
        return (try? MessagePackEncoder.encode(value, into: &bytes)).map { bytes }
    }
}
