/// Keeps text from outside from being read as syntax, with one function for each kind of output.
///
/// All of them work on Unicode scalars, because a `Character` can hide a quote. URLs use `URLParts.encode`, and logs
/// use `LogText`.
package enum Escape {
    /// For the text and the quoted attributes of HTML and SVG.
    package static func html(_ text: String) -> String {
        text.replacingScalars { scalar in
            switch scalar {
            case "\"": "&quot;"
            case "'": "&#39;"
            default: markupEntity(scalar)
            }
        }
    }

    /// For a Slack message, which has mentions and links in angle brackets, and knows no entities for quotes.
    package static func slack(_ text: String) -> String { text.replacingScalars(markupEntity) }

    /// A PostgreSQL string constant with its quotes, for statements that cannot have parameters.
    package static func postgresLiteral(_ text: String) -> String {
        let content = text.replacingScalars { $0 == "\\" || $0 == "'" ? "\($0)\($0)" : nil }
        return "E'\(content)'"
    }

    /// Converts a pattern whose only wildcard is `*` to one for SQL's `LIKE`.
    package static func likePattern(_ pattern: String) -> String {
        backslashed(pattern, special: #"\%_"#).replacingScalars { $0 == "*" ? "%" : nil }
    }

    /// Converts a pattern whose only wildcard is `*` to one for SQLite's `GLOB`.
    package static func globPattern(_ pattern: String) -> String {
        pattern.replacingScalars { $0 == "[" || $0 == "?" ? "[\($0)]" : nil }
    }

    /// For a pattern of Redis's `SCAN` or `PSUBSCRIBE`.
    package static func redisPattern(_ text: String) -> String { backslashed(text, special: #"\*?[]"#) }

    /// For a regular expression, such as that of a RabbitMQ policy.
    package static func regularExpression(_ text: String) -> String {
        backslashed(text, special: #"\^$.|?*+()[]{}-"#)
    }

    /// For one step of a JSON pointer (RFC 6901).
    package static func jsonPointer(_ text: String) -> String {
        text.replacingScalars { scalar in
            switch scalar {
            case "~": "~0"
            case "/": "~1"
            default: nil
            }
        }
    }

    /// Puts a backslash before each of the scalars in `special`.
    package static func backslashed(_ text: String, special: String) -> String {
        text.replacingScalars { special.unicodeScalars.contains($0) ? "\\\($0)" : nil }
    }

    private static func markupEntity(_ scalar: Unicode.Scalar) -> String? {
        switch scalar {
        case "&": "&amp;"
        case "<": "&lt;"
        case ">": "&gt;"
        default: nil
        }
    }
}
