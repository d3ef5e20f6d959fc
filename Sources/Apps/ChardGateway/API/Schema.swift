/// The subset of JSON Schema that the API uses.
indirect enum Schema: Sendable {
    case any
    case boolean
    case integer(ClosedRange<Int>? = nil)
    case number(ClosedRange<Double>? = nil)
    /// A string, whose length is counted in Unicode scalars.
    case string(length: ClosedRange<Int>? = nil)
    /// An RFC 3339 time.
    case time
    /// One of these strings.
    case choice([String])
    case array(Schema, count: ClosedRange<Int>? = nil)
    /// An object with any keys.
    case map(Schema)
    /// An object with these keys. A request with another key is rejected.
    case object([Property])
    case nullable(Schema)
    /// Objects that differ in their first property, which must be required, or scalars of different types.
    case oneOf([Schema])
    /// An entry of `components/schemas`, with its name and its description. Name every object and choice, so that
    /// generated clients have good type names.
    case named(String, String, Schema)

    /// One key of an object.
    struct Property: Sendable {
        let name: String
        let schema: Schema
        let description: String
        let isRequired: Bool

        static func required(_ name: String, _ schema: Schema, _ description: String) -> Self {
            Self(name: name, schema: schema, description: description, isRequired: true)
        }

        static func optional(_ name: String, _ schema: Schema, _ description: String) -> Self {
            Self(name: name, schema: schema, description: description, isRequired: false)
        }
    }

    static let jsonObject = named("JsonObject", "An object with any keys and values.", .map(.any))

    /// The body of `Reply.page`.
    static func page(_ name: String, of item: Schema) -> Schema {
        .named(
            name,
            "One page of a list.",
            .object([
                .required("items", .array(item), "The items of this page."),
                .required("next_cursor", .nullable(.string()), "The `cursor` of the next page, or null on the last."),
            ])
        )
    }
}
