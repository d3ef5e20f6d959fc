import CeleryWorker
import ChardAIClients
import ChardTenantStore

/// Converts between the values of tasks and those of the vector stores.
package enum VectorArguments {
    package static func filter(_ conditions: CeleryMap) throws -> VectorFilter? {
        try WhereArgument.filter(.map(conditions))
    }

    /// - Parameter wrong: Makes the error, which should say where the metadata is.
    package static func metadata(_ map: CeleryMap, _ wrong: (String) -> ExceptionRecord) throws -> [String: VectorValue]
    {
        var metadata: [String: VectorValue] = [:]
        for (key, value) in map {
            guard let single = VectorValue(value) else {
                throw wrong(
                    "metadata \"\(key.prefix(60))\" must be a string, a bool, or a number of up to 64 bits, not "
                        + value.pythonTypeName
                )
            }
            metadata[key] = single
        }
        return metadata
    }

    package static func map(_ metadata: [String: VectorValue]) -> CeleryMap {
        CeleryMap(uniqueKeysWithValues: metadata.sorted { $0.key < $1.key }.map { ($0.key, $0.value.celeryValue) })
    }
}
