import CeleryWorker
import ChardTenantStore

// What a Python client sees of the stores' errors: built-in exceptions, so that it can catch them without Chard's modules.

extension TenantError: PythonException {
    package var exceptionRecord: ExceptionRecord {
        switch self {
        case .unknownTenant, .unknownServer: .builtin("LookupError", description)
        case .malformedJSON, .rejected, .invalid: .valueError(description)
        // Invalid data, a violated constraint, or RAISE in a trigger.
        case .sql(let state, _, _) where ["22", "23", "P0"].contains(state.prefix(2)): .valueError(description)
        case .beingMoved, .slowStatement: .builtin("TimeoutError", description)
        case .unavailable: .builtin("ConnectionError", description)
        case .notMigrated, .newerSchema, .conflict, .moveFailed, .sql, .missingObject: .runtimeError(description)
        }
    }
}

extension VectorError: PythonException {
    package var exceptionRecord: ExceptionRecord {
        switch kind {
        case .unknownCollection: .builtin("LookupError", description)
        case .wrongDimension, .notFinite, .badID, .duplicateID, .badName, .badMetadata, .badFilter, .badLimit,
            .tooLarge,
            .wrongMetric:
            .valueError(description)
        case .unreachable, .stateUnreachable: .builtin("ConnectionError", description)
        case .moving: .builtin("TimeoutError", description)
        case .refused, .layout: .runtimeError(description)
        }
    }
}
