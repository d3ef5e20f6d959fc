import ChardIO

/// What a JSON Web Token says. Who made it is checked by `TokenVerifier`, what it says by `problem`.
package struct Claims: Decodable, Sendable {
    private let values: [String: ClaimValue]

    package init(_ values: [String: ClaimValue]) { self.values = values }

    package init(from decoder: any Decoder) throws { values = try [String: ClaimValue](from: decoder) }

    /// How far clocks may differ; seconds.
    private static let leeway = 60.0

    /// Why it does not count; nil: it does. All of `exp`, `iss`, `aud` must be there.
    package func problem(issuer: String, audience: Set<String>, now: Double) -> String? {
        guard let expiry = number("exp") else { return "it has no expiry time (exp)" }
        guard expiry + Self.leeway > now else { return "it has expired" }
        if has("nbf"), number("nbf") == nil { return "its start time (nbf) is not a number" }
        if let begin = number("nbf"), begin - Self.leeway > now { return "it is not valid yet" }
        if let issued = number("iat"), issued - Self.leeway > now { return "it was issued in the future" }
        guard text("iss") == issuer else { return "its issuer (iss) is not \(issuer)" }
        guard !audience.isDisjoint(with: texts("aud", splitting: false)) else {
            return "its audience (aud) does not include \(audience.sorted().joined(separator: " or "))"
        }
        return nil
    }

    /// The value at a path such as `a.b`. A name in it may itself contain dots, and the longest name wins.
    private func value(_ path: String) -> ClaimValue? {
        func find(_ path: Substring, in object: [String: ClaimValue]) -> ClaimValue? {
            if let value = object[String(path)] { return value }
            for dot in path.indices.reversed() where path[dot] == "." {
                guard case .object(let inner) = object[String(path[..<dot])] else { continue }
                if let value = find(path[dot...].dropFirst(), in: inner) { return value }
            }
            return nil
        }
        return find(path[...], in: values)
    }

    package func has(_ path: String) -> Bool { value(path).map { $0 != .null } ?? false }

    /// With the claims of another that are not here. An address and whether it is verified come from the same one.
    package func completed(by other: Claims) -> Claims {
        var more = other.values
        if has("email") { more["email_verified"] = nil }
        var mine = values.filter { $0.value != .null }
        if !has("email") { mine["email_verified"] = nil }
        return Claims(mine.merging(more) { own, _ in own })
    }

    package func text(_ path: String) -> String? {
        guard case .string(let text) = value(path) else { return nil }
        return text
    }

    /// A claim that identifies someone: a string, or the digits of an integer.
    package func name(_ path: String) -> String? { value(path)?.name }

    package func number(_ path: String) -> Double? {
        guard case .number(let number) = value(path) else { return nil }
        return number
    }

    package func flag(_ path: String) -> Bool? {
        switch value(path) {
        case .bool(let flag): flag
        case .string("true"): true
        case .string("false"): false
        default: nil
        }
    }

    /// The e-mail address in small letters; only one that its issuer calls verified, unless others are trusted.
    package func email(trustsUnverified: Bool) -> String? {
        guard flag("email_verified") ?? false || trustsUnverified else { return nil }
        return text("email")?.asciiLowercased()
    }

    /// The texts of a list, or the words of one text (as `scope` has them).
    package func texts(_ path: String, splitting: Bool = true) -> Set<String> {
        switch value(path) {
        case .string(let text): splitting ? Set(text.split(ascii: " ").map(String.init)) : [text]
        case .array(let items): Set(items.compactMap(\.name))
        case let other: Set([other?.name].compactMap(\.self))
        }
    }

    /// The roles or groups in a claim. Besides the forms of `texts`, it can be an object with one key for each.
    package func roles(_ path: String) -> Set<String> {
        guard case .object(let members) = value(path) else { return texts(path) }
        return Set(members.filter(\.value.grantsItsKey).keys)
    }
}

/// A JSON value.
package indirect enum ClaimValue: Codable, Sendable, Hashable {
    case null
    case bool(Bool)
    case number(Double)
    case string(String)
    case array([ClaimValue])
    case object([String: ClaimValue])

    /// From 2^53, a double may be another integer than the one in the token.
    fileprivate var name: String? {
        switch self {
        case .string(let text): text
        case .number(let number) where abs(number) < 0x1p53: Int(exactly: number).map { String($0) }
        default: nil
        }
    }

    /// `{"admin": false}` and `{"admin": []}` do not grant the role.
    fileprivate var grantsItsKey: Bool {
        switch self {
        case .bool(true), .object: true
        case .array(let items): !items.isEmpty
        default: false
        }
    }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let value = try? container.decode(Bool.self) {
            self = .bool(value)
        } else if let value = try? container.decode(Double.self) {
            self = .number(value)
        } else if let value = try? container.decode(String.self) {
            self = .string(value)
        } else if let value = try? container.decode([ClaimValue].self) {
            self = .array(value)
        } else {
            self = .object(try container.decode([String: ClaimValue].self))
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .bool(let value): try container.encode(value)
        case .number(let value): try container.encode(value)
        case .string(let value): try container.encode(value)
        case .array(let value): try container.encode(value)
        case .object(let value): try container.encode(value)
        }
    }
}
