import CeleryWorker
import OrderedCollections

/// The arguments of a state task, bound to their names as Python binds a call. `None` counts as absent, except for
/// `data`.
struct StateArguments {
    /// The longest duration that an argument may have: ten years, as for `state.session_ttl`.
    static let maxSeconds = 315_360_000.0

    private let task: String
    private var values: CeleryMap

    init(_ task: String, positional: [String], keywords: [String], args: [CeleryValue], kwargs: CeleryMap) throws {
        self.task = task
        values = kwargs

        let parameters = positional + keywords
        if let unknown = kwargs.keys.first(where: { !parameters.contains($0) }) {
            throw ExceptionRecord.typeError(
                "\(task)() got an unexpected keyword argument '\(unknown.prefix(100))'; it takes "
                    + parameters.joined(separator: ", ")
            )
        }
        guard args.count <= positional.count else {
            throw ExceptionRecord.typeError(
                "\(task)() got too many positional arguments; pass \(keywords.joined(separator: ", ")) by keyword"
            )
        }

        for (name, value) in zip(positional, args) {
            guard values.updateValue(value, forKey: name) == nil else {
                throw ExceptionRecord.typeError("\(task)() got multiple values for argument '\(name)'")
            }
        }
    }

    /// Returns a required argument of any type, which may be `None`.
    func value(_ name: String) throws -> CeleryValue {
        guard let value = values[name] else { throw missingArgument(name) }
        return value
    }

    /// Returns a required identifier: a string, or an integer as Python prints it.
    func id(_ name: String, orElse header: CeleryValue? = nil) throws -> String {
        guard let value = nonNullValue(name) ?? header else { throw missingArgument(name) }
        guard let id = AgentID.text(value) else { throw wrongType(name, "a string that is not empty") }
        return id
    }

    func bytes(_ name: String) throws -> [UInt8] {
        guard let bytes = try value(name).bytesValue else { throw wrongType(name, "bytes") }
        return bytes
    }

    func integer(_ name: String) throws -> Int? {
        guard let value = nonNullValue(name) else { return nil }
        guard let number = value.intValue else { throw wrongType(name, "an integer") }
        return number
    }

    func seconds(_ name: String, atMost limit: Double = maxSeconds) throws -> Duration? {
        guard let value = nonNullValue(name) else { return nil }
        guard let seconds = value.doubleValue else { throw wrongType(name, "a number of seconds") }
        guard (0.001...limit).contains(seconds) else {
            throw ExceptionRecord.valueError("\(name) must be from 0.001 to \(Int(limit)) seconds, not \(seconds)")
        }
        return .seconds(seconds)
    }

    /// Returns the argument `ttl`, which is a number of seconds or "never".
    func expiry() throws -> Expiry {
        if nonNullValue("ttl") == "never" { return .never }
        guard let duration = try seconds("ttl") else { return .default }
        return .after(duration)
    }

    private func nonNullValue(_ name: String) -> CeleryValue? { values[name]?.unlessNull }

    private func missingArgument(_ name: String) -> ExceptionRecord {
        .typeError("\(task)() requires the argument '\(name)'")
    }

    private func wrongType(_ name: String, _ expected: String) -> ExceptionRecord {
        .typeError("the argument '\(name)' of \(task)() must be \(expected)")
    }
}

extension Celery {
    /// Registers a state task, which is retried while Redis is unavailable.
    func register(
        state name: String,
        _ positional: [String] = [],
        keywords: [String],
        _ body: @escaping @Sendable (StateArguments, TaskContext) async throws -> CeleryValue
    ) {
        register(untyped: name, positional: positional) { args, kwargs, context in
            let arguments = try StateArguments(
                name,
                positional: positional,
                keywords: keywords,
                args: args,
                kwargs: kwargs
            )
            return try await context.attempt { try await body(arguments, context) }
        }
    }
}

extension SharedStateError: RetriableError {
    var isRetriable: Bool { kind == .unavailable }
}
