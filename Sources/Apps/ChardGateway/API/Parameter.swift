/// The declaration of a value in the path, the query or a header of a request.
struct Parameter: Sendable {
    enum Location: String, Sendable {
        case path
        case query
        case header
    }

    let location: Location
    let name: String
    let description: String
    let schema: Schema

    static func path(_ name: String, _ description: String, _ schema: Schema = .string(length: 1...200)) -> Self {
        Self(location: .path, name: name, description: description, schema: schema)
    }

    static func query(_ name: String, _ description: String, _ schema: Schema = .string(length: 1...200)) -> Self {
        Self(location: .query, name: name, description: description, schema: schema)
    }

    static func header(_ name: String, _ description: String, _ schema: Schema = .string(length: 1...255)) -> Self {
        Self(location: .header, name: name, description: description, schema: schema)
    }

    static let idempotencyKey = header(
        "Idempotency-Key",
        "Makes the request safe to repeat: the same key and body return the same resource."
    )
    static let prefer = header(
        "Prefer",
        "`wait=SECONDS` holds the response until the work has finished, for at most that long.",
        .string()
    )
    static let cursor = query("cursor", "The `next_cursor` of the previous page.", .string(length: 1...1000))
    static let limit = query("limit", "The most items on a page. Default: 50.", .integer(1...200))
}
