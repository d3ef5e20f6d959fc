import CeleryProtocol
import OrderedCollections

/// Redacts positional arguments by the names of their parameters.
extension Redaction {
    /// Looks up the names of a task's positional parameters, preferably as the given worker has reported them.
    package typealias Signatures = @Sendable (_ task: String, _ worker: String?) -> [String]

    /// Returns a copy that takes the names of parameters from `signatures`.
    package func naming(_ signatures: @escaping Signatures) -> Redaction {
        var copy = self
        copy.signatures = signatures
        return copy
    }

    package func parameters(of task: String?) -> [String] { task.map { signatures($0, nil) } ?? [] }

    /// The names of the positional parameters of a task.
    ///
    /// - Parameter task: An event, a task in a worker's reply, or a signature.
    package func parameters(in task: CeleryMap) -> [String] {
        let worker = task["hostname"]?.stringValue
        // `name` comes last, because it can be a `shadow`.
        for key in ["task_name", "task", "type", "name"] {
            guard let name = task[key]?.stringValue else { continue }
            let parameters = signatures(name, worker)
            if !parameters.isEmpty { return parameters }
        }
        return []
    }

    package func arguments(_ args: [CeleryValue], of task: String?) -> [CeleryValue] {
        value(hidingPositions(.array(args), parameters(of: task))).arrayValue ?? []
    }

    /// Redacts printed positional arguments, such as `('ann', 'x')`.
    package func arguments(repr: String?, of task: String?) -> String? {
        repr.map { text(split($0, parameters(of: task))?.shown ?? $0) }
    }

    /// Like `split(_:)`, for the repr of positional arguments.
    package func split(_ repr: String, _ parameters: [String]) -> (shown: String, secrets: SecretValues)? {
        guard let last = parameters.lastIndex(where: { isSecret($0.utf8) }) else { return split(repr) }
        let bytes = Array(repr.utf8)
        let tuple = PrintedTuple(bytes)

        var shown = [UInt8]()
        var removed = [ArraySlice<UInt8>]()
        var copied = 0
        for (index, range) in tuple.items.enumerated().prefix(last + 1) {
            // In a truncated repr, the last item can contain later arguments.
            let mayHoldLaterOnes = !tuple.isComplete && index == tuple.items.count - 1
            let isBlank = ["None", "..."].contains { bytes[range].elementsEqual($0.utf8) }
            guard mayHoldLaterOnes || isSecret(parameters[index].utf8), !isBlank else { continue }
            shown += bytes[copied..<range.lowerBound]
            shown += "'\(Self.mark)'".utf8
            if mayHoldLaterOnes { shown += ", ...)".utf8 }
            removed.append(bytes[range])
            copied = range.upperBound
        }
        guard !removed.isEmpty else { return split(repr) }

        let text = String(decoding: shown + bytes[copied...], as: UTF8.self)
        var secrets = SecretValues(printed: removed)
        guard let named = split(text) else { return (text, secrets) }
        secrets.add(named.secrets)
        return (named.shown, secrets)
    }

    func hidingPositions(_ args: CeleryValue, _ parameters: [String]) -> CeleryValue {
        guard !parameters.isEmpty else { return args }
        if let repr = args.stringValue { return .string(split(repr, parameters)?.shown ?? repr) }
        guard var items = args.arrayValue else { return args }
        for (index, name) in zip(items.indices, parameters) where isSecret(name.utf8) && !items[index].isNull {
            items[index] = .string(Self.mark)
        }
        return .array(items)
    }
}
