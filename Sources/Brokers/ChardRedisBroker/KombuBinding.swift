import ChardIO

/// A member of kombu's set `_kombu.binding.EXCHANGE`: a routing key, a regular expression for topics, and a queue.
struct KombuBinding: Hashable {
    let key: String
    let isTopic: Bool
    let queue: String
    /// Before kombu 5.7, `*` could span several words.
    private var hasLooseStars = false

    init(key: String, isTopic: Bool, queue: String) {
        self.key = key
        self.isTopic = isTopic
        self.queue = queue
    }

    /// A separator such as `:` may also occur in names. Only the binding for `routingKey` can be read then.
    init?(member: String, separator: String, routingKey: String) {
        let bytes = Array(member.utf8)
        let parts = bytes.split(separator: Array(separator.utf8), omittingEmptySubsequences: false)
        let direct = Array((routingKey + separator + separator).utf8)
        if bytes.starts(with: direct) {
            self.init(key: routingKey, isTopic: false, queue: String(decoding: bytes[direct.count...], as: UTF8.self))
        } else if parts.count >= 3 {
            let queue = String(decoding: bytes[parts[2].startIndex...], as: UTF8.self)
            self.init(key: String(decoding: parts[0], as: UTF8.self), isTopic: !parts[1].isEmpty, queue: queue)
            hasLooseStars = parts[1].contains(#".*?[^\.]"#.utf8)
        } else {
            return nil
        }
    }

    /// As `TopicExchange.key_to_pattern` in `kombu/transport/virtual/exchange.py` writes it.
    func member(separator: String) -> String {
        let words = key.split(ascii: ".", omittingEmptySubsequences: false).map(Self.expression(for:))
        let pattern = isTopic ? "^\(words.joined(separator: #"\."#))$" : ""
        return [key, pattern, queue].joined(separator: separator)
    }

    /// The regular expression for one word of a topic.
    private static func expression(for word: Substring) -> String {
        if word == "*" { return #"[^\.]+"# }
        if word == "#" { return ".*?" }

        var expression = ""
        for scalar in word.unicodeScalars {
            let isAlphanumeric = scalar.properties.isAlphabetic || scalar.properties.numericType != nil
            if !isAlphanumeric, scalar != "#", scalar != "*" { expression += "\\" }
            expression.unicodeScalars.append(scalar)
        }
        return expression
    }

    /// Matches as kombu's regular expression does. Unlike on RabbitMQ, `a.#` does not match `a`.
    func matches(_ routingKey: String) -> Bool {
        guard isTopic else { return key == routingKey }
        let text = Array(routingKey.utf8)
        let dot = UInt8(ascii: ".")
        // The positions in the text that the pattern so far can end at.
        var ends = [0]
        for (index, word) in key.split(ascii: ".", omittingEmptySubsequences: false).enumerated() {
            if index > 0 { ends = ends.filter { $0 < text.count && text[$0] == dot }.map { $0 + 1 } }
            guard let first = ends.first else { return false }
            ends =
                switch word {
                case "#": Array(first...text.count)
                case "*" where hasLooseStars: (first..<text.count).filter { text[$0] != dot }.map { $0 + 1 }
                case "*": ends.compactMap { start in text[start...].prefix { $0 != dot }.indices.last.map { $0 + 1 } }
                default: ends.filter { text[$0...].starts(with: word.utf8) }.map { $0 + word.utf8.count }
                }
        }
        return ends.last == text.count
    }
}
