/// Conversions between JSON and a point's vector and metadata.
///
/// Reading leaves out values of other types. To detect such a loss, convert the result back and compare it.
extension RawJSON {
    package init(vector: [Float]) { self = .array(vector.map { .number($0.description) }) }

    package init(metadata: [String: MetadataValue]) {
        self = .object(metadata.sorted { $0.key < $1.key }.map { Member($0.key, RawJSON(scalar: $0.value)) })
    }

    private init(scalar: MetadataValue) {
        switch scalar {
        case .string(let text): self = .string(ExactString(text))
        case .int(let number): self = .number(String(number))
        case .double(let number): self = .number(number.description)
        case .bool(let flag): self = .bool(flag)
        }
    }

    package var vector: [Float] { elements.compactMap { $0.double.map { Float($0) } } }

    package var metadata: [String: MetadataValue] {
        var values: [String: MetadataValue] = [:]
        for member in members { values[member.name.text] = member.value.scalar }
        return values
    }

    private var scalar: MetadataValue? {
        switch self {
        case .string(let string): .string(string.text)
        case .bool(let flag): .bool(flag)
        default: int.map(MetadataValue.int) ?? double.map(MetadataValue.double)
        }
    }
}
