import CeleryWorker
import ChardAIClients
import ChardTenantStore

/// Converts between the values of tasks and those of the vector stores.
package enum VectorArguments {
    /// Parses a task's `where` conditions into a filter on metadata.
    package static func filter(_ conditions: CeleryMap) throws -> VectorFilter? {
        try WhereArgument.filter(.map(conditions))
    }

    /// Converts a task's map into a document's metadata, which can hold only strings, bools and numbers.
    ///
    /// - Parameter makeError: Turns a problem into an error that says which document has it.
    package static func metadata(
        _ map: CeleryMap,
        _ makeError: (String) -> ExceptionRecord
    ) throws -> [String: VectorValue] {
        var metadata: [String: VectorValue] = [:]
        for (key, value) in map {
            guard let scalar = VectorValue(value) else {
                throw makeError(
                    "metadata \"\(key.prefix(60))\" must be a string, a bool, or a number of up to 64 bits, not "
                        + value.pythonTypeName
                )
            }
            metadata[key] = scalar
        }
        return metadata
    }

    /// Converts a document's metadata into a task's map, ordered by key.
    package static func map(_ metadata: [String: VectorValue]) -> CeleryMap {
        let entries = metadata.sorted { $0.key < $1.key }.map { key, value in (key, value.celeryValue) }
        return CeleryMap(uniqueKeysWithValues: entries)
    }
}
