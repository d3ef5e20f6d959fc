import CeleryWorker
import OrderedCollections

/// The arguments of a state task, bound as Python binds a call. None counts as absent, except for `data`.
struct StateArguments {
    /// Ten years, as for `state.session_ttl`.
    static let maxSeconds = 315_360_000.0

    private let task: String
    private var values: CeleryMap

    init(_ task: String, positional: [String], keywords: [String], args: [CeleryValue], kwargs: CeleryMap) throws {
        self.task = task
        values = kwargs
        let known = positional + keywords
        if let unknown = kwargs.keys.first(where: { !known.contains($0) }) {
            throw ExceptionRecord.typeError(
                "\(task)() got an unexpected keyword argument '\(unknown.prefix(100))'; it takes "
                    + known.joined(separator: ", ")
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

    func value(_ name: String) throws -> CeleryValue {
        guard let value = values[name] else { throw missing(name) }
        return value
    }

    /// A string, or an integer as Python prints it.
    func id(_ name: String, orElse header: CeleryValue? = nil) throws -> String {
        guard let value = given(name) ?? header else { throw missing(name) }
        guard let id = AgentID.text(value) else { throw wrong(name, "a string that is not empty") }
        return id
    }

    func bytes(_ name: String) throws -> [UInt8] {
        guard let bytes = try value(name).bytesValue else { throw wrong(name, "bytes") }
        return bytes
    }

    func integer(_ name: String) throws -> Int? {
        guard let value = given(name) else { return nil }
        guard let number = value.intValue else { throw wrong(name, "an integer") }
        return number
    }

    func seconds(_ name: String, atMost limit: Double = maxSeconds) throws -> Duration? {
        guard let value = given(name) else { return nil }
        guard let seconds = value.doubleValue else { throw wrong(name, "a number of seconds") }
        guard (0.001...limit).contains(seconds) else {
            throw ExceptionRecord.valueError("\(name) must be from 0.001 to \(Int(limit)) seconds, not \(seconds)")
        }
        return .seconds(seconds)
    }

    /// The argument `ttl`: seconds, or "never".
    func expiry() throws -> Expiry {
        given("ttl") == "never" ? .never : try seconds("ttl").map { .after($0) } ?? .default
    }

    private func given(_ name: String) -> CeleryValue? { values[name]?.unlessNull }

    private func missing(_ name: String) -> ExceptionRecord { .typeError("\(task)() requires the argument '\(name)'") }

    private func wrong(_ name: String, _ expected: String) -> ExceptionRecord {
        .typeError("the argument '\(name)' of \(task)() must be \(expected)")
    }
}

extension Celery {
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
