import CeleryProtocol
import ChardIO
import OrderedCollections

/// The arguments of a message, as far as a rule asks for them.
package struct FlowArguments: Sendable {
    /// Marks a task that is a duplicate of nothing: the next step of a workflow, or a run of a backfill.
    package static let stepHeader = "x-chard-step"
    package static let none = FlowArguments(args: [], kwargs: [:], parameters: [])

    package let args: [CeleryValue]
    package let kwargs: CeleryMap
    /// The names of the positions, as far as they are known.
    package let parameters: [String]
    /// Whether the task is no part of a workflow.
    package var isAlone = true

    package init(args: [CeleryValue], kwargs: CeleryMap, parameters: [String]) {
        (self.args, self.kwargs, self.parameters) = (args, kwargs, parameters)
    }

    /// What can't be read has no arguments; its run says what is wrong with them.
    package init(_ message: TaskMessage, parameters: [String]) {
        let values = try? message.body.values()
        self.init(args: values?.args ?? [], kwargs: values?.kwargs ?? [:], parameters: parameters)
        isAlone = values != nil && !message.body.continuesWorkflow
    }

    /// - Parameter name: Of a keyword, a known parameter or a position, with the keys of maps inside behind dots.
    package subscript(name: String) -> CeleryValue? {
        if let value = argument(name) { return value }
        let parts = name.split(separator: ".").map(String.init)
        guard parts.count > 1, var value = argument(parts[0]) else { return nil }
        for part in parts.dropFirst() {
            guard let inner = Int(part).flatMap({ value.arrayValue?[safe: $0] }) ?? value.mapValue?[part] else {
                return nil
            }
            value = inner
        }
        return value
    }

    private func argument(_ name: String) -> CeleryValue? {
        if let value = kwargs[name] { return value }
        guard let position = parameters.firstIndex(of: name) ?? Int(name) else { return nil }
        if let value = args[safe: position] { return value }
        return parameters[safe: position].flatMap { kwargs[$0] }
    }

    /// A key for limits and pauses, under which 42 and "42" are the same. A missing argument is null.
    package func key(_ names: [String]) -> String {
        names.map { Self.key($0, Self.text(self[$0] ?? .null)) }.joined(separator: ",")
    }

    static func key(_ name: String, _ value: String) -> String { "\(name)=\(short(value))" }

    /// Whether an argument has the value that an operator has typed, in JSON's or in Python's spelling.
    func has(_ name: String, value: String) -> Bool {
        let python = ["True": true, "False": false, "None": CeleryValue.null]
        return key([name]) == Self.key(name, value) || python[value].map { $0 == self[name] } == true
    }

    /// A key for duplicates, which is equal only for equal JSON values. Nil if an argument is missing.
    package func exactKey(_ names: [String]) -> String? {
        let parts = names.compactMap { name in self[name].map { "\(name)=\(Self.exact($0))" } }
        return parts.count == names.count ? parts.joined(separator: ",") : nil
    }

    /// The same for all arguments, whether they are passed by name or by position.
    var all: String {
        var named = kwargs
        var rest: [CeleryValue] = []
        for (position, value) in args.enumerated() {
            if let name = parameters[safe: position] { named[name] = value } else { rest.append(value) }
        }
        let sorted = named.sorted { $0.key < $1.key }.map { "\(Self.exact(.string($0.key)))=\(Self.exact($0.value))" }
        return Self.short((rest.map(Self.exact) + sorted).joined(separator: ","))
    }

    private static let longest = 100

    /// Long ones by their hash: they are part of a key.
    private static func text(_ value: CeleryValue) -> String { short(value.stringValue ?? json(value)) }

    /// A string has quotes only if it could be mistaken for something else, so that most keys of format 2 stay valid.
    private static func exact(_ value: CeleryValue) -> String {
        guard let text = value.stringValue, !text.isEmpty, !text.utf8.contains(where: #",="[{#"#.utf8.contains),
            (try? JSONParser.parse(Array(text.utf8))) == nil
        else { return short(json(value)) }
        return short(text)
    }

    private static func json(_ value: CeleryValue) -> String {
        String(decoding: JSONWriter.bytes(canonical(value)), as: UTF8.self)
    }

    private static func canonical(_ value: CeleryValue) -> CeleryValue {
        switch value {
        case .array(let items): .array(items.map(canonical))
        case .map(let map):
            .map(CeleryMap(uniqueKeysWithValues: map.sorted { $0.key < $1.key }.map { ($0, canonical($1)) }))
        default: value
        }
    }

    private static func short(_ text: String) -> String {
        let isPlain = text.utf8.count <= longest && !text.unicodeScalars.contains { $0.value < 32 }
        return isPlain ? text : "#" + Digest.hex(Digest.sha256(Array(text.utf8))).prefix(32)
    }
}

extension TaskBody {
    /// Whether other tasks wait for its result. Errbacks do not count. Celery gives the last task of a chain an empty list.
    package var continuesWorkflow: Bool {
        guard hasEmbed, let embed = try? embed else { return false }
        if !embed.callbacks.isEmpty || !embed.chain.isEmpty || embed.chord != nil { return true }
        switch self {
        case .values(_, _, let map): return map?["chain"]?.arrayValue != nil
        case .json(let bytes, _, _, let range):
            return range.flatMap { try? JSONParser.parse(bytes, range: $0) }?["chain"]?.arrayValue != nil
        }
    }
}

extension Array {
    fileprivate subscript(safe index: Int) -> Element? { indices.contains(index) ? self[index] : nil }
}

extension Uniqueness {
    /// Nil if an argument of the key is missing.
    package func claimKey(_ task: String, _ arguments: FlowArguments) -> String? {
        (key.isEmpty ? arguments.all : arguments.exactKey(key)).map { "\(task)\t\($0)" }
    }
}
