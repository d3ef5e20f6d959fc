import CeleryProtocol
import ChardCrypto
import ChardIO
import OrderedCollections

/// The index keys of an input: one hash for each value and its path, as in `order.lines.0.id=7`.
enum InputKeys {
    /// The maximum number of indexed values. Upper levels come first.
    static let most = 64
    /// The maximum number of lists and maps to visit.
    private static let mostParts = 1000

    /// Each value has one key for the process name and one for the project, so both searches are equally fast.
    static func of(_ input: CeleryMap, of process: String, in project: String?, keys: KeyRing?) -> [Int] {
        // With encryption the hash is keyed, or the index would confirm a guessed value.
        func key(_ process: String, _ project: String?, _ path: String, _ text: String) -> Int {
            let bytes = Self.bytes(process, project, path, text)
            return number(keys?.hash(bytes) ?? Digest.sha256(bytes))
        }
        let values = values(of: input)
        let all = values.map { key(process, nil, $0.path, $0.text) }
        return project.map { project in all + values.map { key(process, project, $0.path, $0.text) } } ?? all
    }

    private static func values(of input: CeleryMap) -> [(path: String, text: String)] {
        var values: [(path: String, text: String)] = []
        var parts: [(path: String, value: CeleryValue)] = [("", .map(input))]
        var next = 0
        while next < parts.count, values.count < most {
            let (path, value) = parts[next]
            next += 1
            func look(_ name: String, _ value: CeleryValue) {
                let place = path.isEmpty ? name : "\(path).\(name)"
                if let text = text(value) {
                    values.append((place, text))
                } else if parts.count < mostParts {
                    parts.append((place, value))
                }
            }
            switch value {
            case .map(let map): for (name, value) in map where values.count < most { look(name, value) }
            case .array(let items):
                for (index, value) in items.prefix(mostParts).enumerated() where values.count < most {
                    look("\(index)", value)
                }
            default: break
            }
        }
        return values
    }

    /// The keys that a value may have: without encryption, and under each encryption key.
    static func candidates(_ process: String, _ project: String?, _ path: String, _ text: String) -> [Int] {
        let bytes = Self.bytes(process, project, path, text)
        return ([Digest.sha256(bytes)] + KeyRing.hashes(bytes)).map(number)
    }

    private static func bytes(_ process: String, _ project: String?, _ path: String, _ text: String) -> [UInt8] {
        let whose = project.map { "\u{1}\($0)\0" } ?? ""
        return Array("\(whose)\(process)\0\(path)\0\(text)".utf8)
    }

    private static func number(_ digest: [UInt8]) -> Int { digest.prefix(8).reduce(0) { $0 << 8 | Int($1) } }

    /// A number and its string index alike, because a client may send either. Nil if the value is not indexed.
    static func text(_ value: CeleryValue) -> String? {
        switch value {
        case .null, .bytes, .array, .map: nil
        case .bool(let value): value ? "true" : "false"
        case .int(let value): "\(value)"
        case .double(let value): Int(exactly: value).map(String.init) ?? "\(value)"
        case .string(let text), .bigInt(let text), .datetime(let text), .date(let text), .time(let text),
            .decimal(let text), .uuid(let text):
            text
        }
    }
}
