public import CeleryProtocol
import ChardRedis
import ChardState

/// Why a session, an agent's state, model weights or a metric could not be read or written.
///
/// The description never contains stored data or passwords.
public struct SharedStateError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The cause of the error.
    public enum Kind: Sendable, Hashable {
        /// Neither `state.url` nor a Redis result backend is set.
        case notConfigured
        /// The ID is empty, is longer than 512 bytes, or contains a brace or a control character. Or a write needs a
        /// `step`.
        case invalidName
        /// The value cannot be encoded, or the lifetime is not positive.
        case invalidValue
        /// A value with this ID already exists.
        case exists
        /// No value has this ID.
        case missing
        /// Another writer was faster. Read the value again.
        case conflict
        /// The value exceeds the size limit.
        case tooLarge
        /// The stored data does not decode as the requested type, or was not written in Chard's format.
        case wrongData
        /// Redis did not carry out the request, or its reply was lost.
        case unavailable
        /// Another worker has taken over the task or its session. Let the task throw this error: the message is
        /// requeued.
        case staleOwner
        /// The task's message has no session ID.
        case noSession
    }

    public let kind: Kind
    public let description: String
    /// The stored version, after a conflict.
    public private(set) var currentVersion: Int?

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    package init(_ error: StateError) {
        let kind: Kind =
            switch error {
            case .badName: .invalidName
            case .exists: .exists
            case .missing: .missing
            case .conflict, .contended: .conflict
            case .wrongData, .wrongType: .wrongData
            case .missingKey: .unavailable
            case .badValue: .invalidValue
            case .tooLarge: .tooLarge
            case .redis: .unavailable
            }
        self.init(kind, error.description)
        if case .conflict(_, _, let storedVersion) = error { currentVersion = storedVersion }
    }

    /// Runs `body`, and converts the storage's errors. Other errors pass unchanged.
    package static func converting<Value>(_ body: () async throws -> Value) async throws -> Value {
        do {
            return try await body()
        } catch StateError.redis(_, .cancelled) {
            throw CancellationError()
        } catch let error as StateError {
            throw SharedStateError(error)
        }
    }
}

extension SharedStateError: PythonException {
    public var exceptionRecord: ExceptionRecord {
        switch kind {
        case .invalidName, .invalidValue, .tooLarge, .wrongData, .noSession: .valueError(description)
        case .missing: .builtin("LookupError", description)
        case .unavailable: .builtin("ConnectionError", description)
        case .exists: stateException("AlreadyExists")
        case .conflict: stateException("VersionConflict")
        case .notConfigured, .staleOwner: .runtimeError(description)
        }
    }

    /// An exception of the Python API. A client that has not imported it gets a class with the same name.
    private func stateException(_ type: String) -> ExceptionRecord {
        ExceptionRecord(module: "chard_worker.state.errors", type: type, message: [.string(description)])
    }
}
