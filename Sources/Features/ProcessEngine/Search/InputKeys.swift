import CeleryProtocol
import ChardCrypto
import ChardIO
import OrderedCollections

/// The index keys of an input: one hash for each value and its path, as in `order.lines.0.id=7`.
enum InputKeys {
    /// The maximum number of indexed values. Upper levels come first.
    static let maxValues = 64
    /// The maximum number of lists and maps to visit.
    private static let maxContainers = 1000

    /// The keys of an input. Each value has one key for the process name and one for the project, so both searches are
    /// equally fast.
    static func of(_ input: CeleryMap, of process: String, in project: String?, keys keyRing: KeyRing?) -> [Int] {
        // With encryption the hash is keyed, or the index would confirm a guessed value.
        func keys(of values: [(path: String, text: String)], in project: String?) -> [Int] {
            values.map { path, text in
                let bytes = hashInput(process: process, project: project, path: path, text: text)
                return key(keyRing?.hash(bytes) ?? Digest.sha256(bytes))
            }
        }

        let values = values(of: input)
        let nameKeys = keys(of: values, in: nil)
        guard let project else { return nameKeys }
        return nameKeys + keys(of: values, in: project)
    }

    /// The values to index, with their paths. The search is breadth-first.
    private static func values(of input: CeleryMap) -> [(path: String, text: String)] {
        var values: [(path: String, text: String)] = []
        var containers: [(path: String, value: CeleryValue)] = [("", .map(input))]
        var next = 0
        while next < containers.count, values.count < maxValues {
            let (path, value) = containers[next]
            next += 1

            func visit(_ name: String, _ value: CeleryValue) {
                let childPath = path.isEmpty ? name : "\(path).\(name)"
                if let text = text(value) {
                    values.append((childPath, text))
                } else if containers.count < maxContainers {
                    containers.append((childPath, value))
                }
            }

            switch value {
            case .map(let map):
                for (name, value) in map where values.count < maxValues {
                    visit(name, value)
                }
            case .array(let items):
                for (index, value) in items.prefix(maxContainers).enumerated() where values.count < maxValues {
                    visit("\(index)", value)
                }
            default: break
            }
        }
        return values
    }

    /// The keys that a value may have: without encryption, and under each encryption key.
    static func candidates(process: String, project: String?, path: String, text: String) -> [Int] {
        let bytes = hashInput(process: process, project: project, path: path, text: text)
        return ([Digest.sha256(bytes)] + KeyRing.hashes(bytes)).map(key)
    }

    private static func hashInput(process: String, project: String?, path: String, text: String) -> [UInt8] {
        let scope = project.map { "\u{1}\($0)\0" } ?? ""
        return Array("\(scope)\(process)\0\(path)\0\(text)".utf8)
    }

    /// The first eight bytes of a digest, as a key.
    private static func key(_ digest: [UInt8]) -> Int { digest.prefix(8).reduce(0) { $0 << 8 | Int($1) } }

    /// The text under which a value is indexed, or nil if it is not indexed. A number and its string index alike,
    /// because a client may send either.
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
