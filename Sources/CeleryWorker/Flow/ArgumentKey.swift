import CeleryProtocol
import ChardIO

/// The arguments of a message, as far as a rule asks for them.
struct FlowArguments {
    let args: [CeleryValue]
    let kwargs: CeleryMap
    /// The names of the positions, as far as they are known.
    let parameters: [String]
    /// Whether the task is no part of a workflow.
    var isAlone = true

    init(args: [CeleryValue], kwargs: CeleryMap, parameters: [String]) {
        (self.args, self.kwargs, self.parameters) = (args, kwargs, parameters)
    }

    /// What can't be read has no arguments; its run says what is wrong with them.
    init(_ message: TaskMessage, parameters: [String]) {
        let values = try? message.body.values()
        self.init(args: values?.args ?? [], kwargs: values?.kwargs ?? [:], parameters: parameters)
        isAlone = !message.body.hasEmbed
    }

    /// - Parameter name: Of a keyword, a known parameter or a position, with the keys of maps inside behind dots.
    subscript(name: String) -> CeleryValue? {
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

    /// One text for what has equal values of these arguments. A missing one is null.
    func key(_ names: [String]) -> String {
        names.map { Self.key($0, Self.text(self[$0] ?? .null)) }.joined(separator: ",")
    }

    static func key(_ name: String, _ value: String) -> String { "\(name)=\(short(value))" }

    /// One text for what has equal arguments, whether they are given by name or by position.
    var all: String {
        var named = kwargs
        var rest: [CeleryValue] = []
        for (position, value) in args.enumerated() {
            if let name = parameters[safe: position] { named[name] = value } else { rest.append(value) }
        }
        let sorted = named.sorted { $0.key < $1.key }.map { "\($0.key)=\(Self.text($0.value))" }
        return Self.short((rest.map(Self.text) + sorted).joined(separator: ","))
    }

    private static let longest = 100

    /// Long ones by their hash: they are part of a key.
    private static func text(_ value: CeleryValue) -> String {
        short(value.stringValue ?? String(decoding: JSONWriter.bytes(value), as: UTF8.self))
    }

    private static func short(_ text: String) -> String {
        let isPlain = text.utf8.count <= longest && !text.unicodeScalars.contains { $0.value < 32 }
        return isPlain ? text : "#" + Digest.hex(Digest.sha256(Array(text.utf8))).prefix(32)
    }
}

extension Array {
    fileprivate subscript(safe index: Int) -> Element? { indices.contains(index) ? self[index] : nil }
}
