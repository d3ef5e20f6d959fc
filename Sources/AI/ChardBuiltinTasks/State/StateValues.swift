import CeleryWorker
import OrderedCollections

/// The results of the state tasks, which are also the `--json` output of the state commands.
package enum StateValues {
    /// The result of creating or writing a document.
    package static func written(_ id: String, version: Int) -> CeleryValue {
        ["id": .string(id), "version": .int(version)]
    }

    /// A document with its version and its remaining time to live.
    package static func document(_ id: String, _ document: Versioned<CeleryValue>, ttl: Duration?) -> CeleryValue {
        [
            "id": .string(id),
            "version": .int(document.version),
            "data": document.value,
            "ttl": ttl.map { .double($0.secondsValue) } ?? .null,
        ]
    }

    /// A description of a model's weights, without their data.
    package static func weights(_ name: String, version: Int, size: Int) -> CeleryMap {
        ["name": .string(name), "version": .int(version), "size": .int(size)]
    }

    /// A metric's total and each node's count, ordered by the nodes' names.
    package static func metric(total: Int, nodes: [String: Int]) -> CeleryValue {
        let sorted = nodes.sorted { $0.key < $1.key }.map { ($0.key, CeleryValue.int($0.value)) }
        return ["total": .int(total), "nodes": .map(CeleryMap(uniqueKeysWithValues: sorted))]
    }
}
