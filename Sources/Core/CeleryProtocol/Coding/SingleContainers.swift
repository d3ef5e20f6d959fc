/// A single-value container that decodes a `CeleryValue`.
struct ValueSingleContainer: SingleValueDecodingContainer {
    let value: CeleryValue
    let path: CodingPath

    var codingPath: [any CodingKey] { path.keys }

    func decodeNil() -> Bool { value.isNull }

    func decode<T: Decodable>(_ type: T.Type) throws -> T { try ValueDecoder.decode(type, value, path) }
    func decode(_ type: Int128.Type) throws -> Int128 { try ValueDecoder.decode(type, value, path) }
    func decode(_ type: UInt128.Type) throws -> UInt128 { try ValueDecoder.decode(type, value, path) }
}

/// A single-value container that decodes JSON.
struct JSONSingleContainer: SingleValueDecodingContainer {
    let source: JSONSource
    let range: Range<Int>

    var codingPath: [any CodingKey] { [] }

    func decodeNil() -> Bool { source.isNull(range) }

    func decode<T: Decodable>(_ type: T.Type) throws -> T { try source.decode(type, range) }
    func decode(_ type: Int128.Type) throws -> Int128 { try source.decode(type, range) }
    func decode(_ type: UInt128.Type) throws -> UInt128 { try source.decode(type, range) }
}

/// A single-value container that encodes into a tree.
struct TreeSingleContainer: SingleValueEncodingContainer {
    let node: TreeNode
    let path: CodingPath
    let depth: Int

    var codingPath: [any CodingKey] { path.keys }

    func encodeNil() throws { node.become(TreeNode(.null)) }
    func encode<T: Encodable>(_ value: T) throws { node.become(try TreeEncoder.encode(value, path, depth: depth)) }
    func encode(_ value: Int128) throws { node.become(TreeNode(Boxing.integer(value))) }
    func encode(_ value: UInt128) throws { node.become(TreeNode(Boxing.integer(value))) }
}

/// A single-value container that encodes into a JSON stream.
struct JSONStreamSingle: SingleValueEncodingContainer {
    let stream: JSONStream
    /// The length of the stream when this container was created.
    let start: Int
    let level: Int

    var codingPath: [any CodingKey] { [] }

    func encodeNil() throws {
        try checkNothingWasEncoded()
        stream.appendNull()
    }

    func encode<T: Encodable>(_ value: T) throws {
        try checkNothingWasEncoded()
        try stream.encode(value, level: level)
    }

    func encode(_ value: Int128) throws { throw stream.miss() }
    func encode(_ value: UInt128) throws { throw stream.miss() }

    private func checkNothingWasEncoded() throws {
        guard stream.bytes.count == start else { throw stream.miss() }
    }
}
