import CeleryProtocol
import ChardIO
import OrderedCollections

/// The arguments of a message, for the keys of flow control.
package struct FlowArguments: Sendable {
    /// Marks a task that is a duplicate of nothing: the next step of a workflow, or a run of a backfill.
    package static let stepHeader = "x-chard-step"
    package static let none = FlowArguments(args: [], kwargs: [:], parameters: [])

    package private(set) var args: [CeleryValue]
    package private(set) var kwargs: CeleryMap
    /// The names of the positions, as far as they are known.
    package let parameters: [String]
    /// Whether the task is no part of a workflow.
    package var isAlone = true
    private var owner = KeyScope()
    private var duplicates = KeyScope()
    /// The owner's headers that come from the task's parent. An argument with the same name wins over them.
    private var inherited: [String] = []
    /// The session and the agent, which senders may pass as headers instead of arguments.
    private var recipient = KeyScope()

    package init(args: [CeleryValue], kwargs: CeleryMap, parameters: [String]) {
        self.args = args
        self.kwargs = kwargs
        self.parameters = parameters
    }

    /// An undecodable body counts as having no arguments. Its run reports the error.
    package init(_ message: TaskMessage, parameters: [String]) {
        let values = try? message.body.values()
        self.init(args: values?.args ?? [], kwargs: values?.kwargs ?? [:], parameters: parameters)
        isAlone = values != nil && !message.body.continuesWorkflow
    }

    package mutating func readHeaders(_ catalogue: QueueCatalogue, _ header: (String) -> CeleryValue?) {
        owner = KeyScope(KeyScope.ownerHeaders, header: header)
        duplicates = .ofDuplicates(header: header)
        inherited = InheritedOwner.names(header)
        let agentKey = (catalogue.partitions ?? PartitionSettings()).agentKey
        recipient = KeyScope([StateSettings.sessionKey, agentKey], header: header)
    }

    /// A parameter that the caller left out counts with its default value.
    package func adding(defaults: CeleryMap) -> FlowArguments {
        let given = parameters.prefix(args.count)
        var arguments = self
        for (name, value) in defaults where !given.contains(name) && kwargs.index(forKey: name) == nil {
            arguments.kwargs.updateValue(value, forKey: name)
        }
        return arguments
    }

    /// - Parameter name: A keyword, a known parameter, a position or an owner's header. Dots select nested values.
    package subscript(name: String) -> CeleryValue? {
        if let value = argument(name) ?? owner[name] { return value }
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
    ///
    /// It has the owner only if `names` asks for it, because a limit protects something that all tenants share.
    package func key(_ names: [String]) -> String {
        names.map { Self.key($0, Self.text(stated($0) ?? self[$0] ?? .null)) }.joined(separator: ",")
    }

    /// Like `key`, but no value has a comma, so that the values can be read without the names.
    package func sharedKey(_ names: [String]) -> String {
        names.map { "\($0)=\(Self.withoutCommas(Self.text(stated($0) ?? self[$0] ?? .null)))" }.joined(separator: ",")
    }

    /// A value as `sharedKey` has it.
    package static func withoutCommas(_ value: String) -> String {
        value.utf8.contains(UInt8(ascii: ",")) ? hashed(value) : short(value)
    }

    /// The value of an owner's header, unless the task has inherited it.
    private func stated(_ header: String) -> CeleryValue? { inherited.contains(header) ? .none : owner[header] }

    static func key(_ name: String, _ value: String) -> String { "\(name)=\(short(value))" }

    /// Whether an argument has the value that an operator has typed, in JSON's or in Python's spelling.
    func has(_ name: String, value: String) -> Bool {
        guard let argument = self[name] else { return value == "null" }
        return [argument, stated(name)].contains { candidate in
            guard let candidate else { return false }
            if Self.text(candidate) == Self.short(value) || candidate.isSpelled(value) { return true }
            // Earlier releases matched a typed value only by its JSON.
            return candidate.hasTypedValue && Self.json(candidate) == value
        }
    }

    /// A key for duplicates, which is equal only for equal JSON values. Nil if an argument is missing.
    private func exactKey(_ names: [String]) -> String? {
        let parts = names.compactMap { name in self[name].map { "\(name)=\(Self.exact($0))" } }
        return parts.count == names.count ? parts.joined(separator: ",") : nil
    }

    /// The key of duplicates: the task, its owner and the named arguments. Nil if an argument is missing.
    ///
    /// - Parameter names: Nil for all arguments.
    fileprivate func duplicateKey(_ task: String, _ names: [String]?) -> String? {
        guard let names else { return "\(task)\t\(duplicates.prefix)\(recipient.prefix)\(all)" }
        return exactKey(names).map { "\(task)\t\(duplicates.prefix)\($0)" }
    }

    fileprivate var hasTypedValue: Bool {
        args.contains(where: \.hasTypedValue) || kwargs.values.contains(where: \.hasTypedValue)
    }

    /// The arguments with one spelling for all equal values. See `CeleryValue.meaning`.
    fileprivate var byMeaning: FlowArguments {
        guard hasTypedValue else { return self }
        var arguments = self
        arguments.args = args.map(\.meaning)
        arguments.kwargs = kwargs.mapValues(\.meaning)
        return arguments
    }

    /// The key of all arguments. It does not depend on whether they are passed by name or by position.
    var all: String {
        var named = kwargs
        var rest: [CeleryValue] = []
        for (position, value) in args.enumerated() {
            // A keyword may have the name of a positional-only parameter.
            if let name = parameters[safe: position], named[name] == nil {
                named[name] = value
            } else {
                rest.append(value)
            }
        }
        let sorted = named.sorted { $0.key < $1.key }.map { "\(Self.exact(.string($0.key)))=\(Self.exact($0.value))" }
        return Self.short((rest.map(Self.exact) + sorted).joined(separator: ","))
    }

    private static let maxPlainBytes = 100

    /// A value as a part of a key. A long value is replaced by its hash.
    static func text(_ value: CeleryValue) -> String {
        let value = value.meaning
        switch value {
        case .string(let text), .decimal(let text): return short(text)
        case .bytes(let bytes): return short(String(validating: bytes, as: UTF8.self) ?? json(value))
        case .double(let number): return Int(exactly: number).map { String($0) } ?? json(value)
        default: return short(json(value))
        }
    }

    /// A string has quotes only if it could be mistaken for something else, so that most keys of format 2 stay valid.
    private static func exact(_ value: CeleryValue) -> String {
        guard let text = value.stringValue, !text.isEmpty, !text.utf8.contains(where: #",="[{#"#.utf8.contains),
            (try? JSONParser.parse(Array(text.utf8))) == nil
        else { return short(json(value)) }
        return short(text)
    }

    static func json(_ value: CeleryValue) -> String {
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
        let isPlain = text.utf8.count <= maxPlainBytes && !text.unicodeScalars.contains { $0.value < 32 }
        return isPlain ? text : hashed(text)
    }

    private static func hashed(_ text: String) -> String {
        "#" + Digest.hex(Digest.sha256(Array(text.utf8))).prefix(32)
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
        arguments.byMeaning.duplicateKey(task, key.isEmpty ? nil : key)
    }

    /// The key in format 3, which has typed values as they were sent. Nil if there are none.
    package func formerClaimKey(_ task: String, _ arguments: FlowArguments) -> String? {
        arguments.hasTypedValue ? arguments.duplicateKey(task, key.isEmpty ? nil : key) : nil
    }
}

extension Debounce {
    /// Nil if an argument of the key is missing.
    package func burstKey(_ task: String, _ arguments: FlowArguments) -> String? {
        arguments.byMeaning.duplicateKey(task, key)
    }
}
