import CeleryProtocol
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
            let element = Int(part).flatMap { value.arrayValue?[safe: $0] }
            guard let inner = element ?? value.mapValue?[part] else { return nil }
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
        names.map { Self.key($0, keyText(of: $0)) }.joined(separator: ",")
    }

    /// Like `key`, but no value has a comma, so that the values can be read without the names.
    package func sharedKey(_ names: [String]) -> String {
        names.map { "\($0)=\(Self.withoutCommas(keyText(of: $0)))" }.joined(separator: ",")
    }

    /// A value as `sharedKey` has it.
    package static func withoutCommas(_ value: String) -> String {
        value.utf8.contains(UInt8(ascii: ",")) ? KeyText.hashed(value) : KeyText.shortened(value)
    }

    /// The value of a name in a key. An owner's header that the sender has set wins over an argument.
    private func keyText(of name: String) -> String { KeyText.loose(stated(name) ?? self[name] ?? .null) }

    /// The value of an owner's header, unless the task has inherited it.
    private func stated(_ header: String) -> CeleryValue? { inherited.contains(header) ? .none : owner[header] }

    static func key(_ name: String, _ value: String) -> String { "\(name)=\(KeyText.shortened(value))" }

    /// Whether an argument has the value that an operator has typed, in JSON's or in Python's spelling.
    func has(_ name: String, value: String) -> Bool {
        guard let argument = self[name] else { return value == "null" }
        return [argument, stated(name)].contains { candidate in
            guard let candidate else { return false }
            if KeyText.loose(candidate) == KeyText.shortened(value) || candidate.isSpelled(value) { return true }
            // Earlier releases matched a typed value only by its JSON.
            return candidate.hasTypedValue && KeyText.json(candidate) == value
        }
    }

    /// A key for duplicates, which is equal only for equal JSON values. Nil if an argument is missing.
    private func exactKey(_ names: [String]) -> String? {
        let parts = names.compactMap { name in self[name].map { "\(name)=\(KeyText.exact($0))" } }
        return parts.count == names.count ? parts.joined(separator: ",") : nil
    }

    /// The key of duplicates: the task, its owner and the named arguments. Nil if an argument is missing.
    ///
    /// - Parameter names: Nil for all arguments.
    fileprivate func duplicateKey(of task: String, names: [String]?) -> String? {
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
        let sorted = named.sorted { $0.key < $1.key }.map { name, value in
            "\(KeyText.exact(.string(name)))=\(KeyText.exact(value))"
        }
        return KeyText.shortened((rest.map(KeyText.exact) + sorted).joined(separator: ","))
    }
}

extension Array {
    fileprivate subscript(safe index: Int) -> Element? { indices.contains(index) ? self[index] : nil }
}

extension Uniqueness {
    /// Nil if an argument of the key is missing.
    package func claimKey(_ task: String, _ arguments: FlowArguments) -> String? {
        arguments.byMeaning.duplicateKey(of: task, names: key.isEmpty ? nil : key)
    }

    /// The key in format 3, which has typed values as they were sent. Nil if there are none.
    package func formerClaimKey(_ task: String, _ arguments: FlowArguments) -> String? {
        arguments.hasTypedValue ? arguments.duplicateKey(of: task, names: key.isEmpty ? nil : key) : nil
    }
}

extension Debounce {
    /// Nil if an argument of the key is missing.
    package func burstKey(_ task: String, _ arguments: FlowArguments) -> String? {
        arguments.byMeaning.duplicateKey(of: task, names: key)
    }
}
