import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks
import ChardTenantStore

/// `chard shards vectors status`: what the vector stores hold.
struct ShardsVectorsStatus: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the vector stores and their collections. Exits with 1 if a store is unavailable."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Flag(name: [.customShort("j"), .long], help: "Print a JSON object instead of tables.")
    var json = false

    func run() async throws {
        let vectors = try settings.load().vectors(logger: .errorsOnly)
        let status = try await VectorStatus.of(vectors, countingMisplaced: true)
        if json {
            Self.value(status).printAsJSON()
        } else {
            Self.show(status)
        }
        if status.stores.contains(where: { $0.problem != nil }) { throw ExitCode.failure }
    }

    private static func show(_ status: VectorStatus) {
        print("active:   \(status.inForce)")
        if let pending = status.pending {
            print("pending:  \(pending); run `chard shards vectors rebalance` to resume")
        } else if status.wanted != status.inForce {
            print("settings: \(status.wanted); run `chard shards vectors rebalance` to apply them")
        }
        let all = status.stores.flatMap(\.collections)
        if status.pending == nil, all.contains(where: { !$0.belongsHere || $0.misplaced ?? 0 > 0 }) {
            print("misplaced: workers cannot find some of the data; run `chard shards vectors rebalance` to move it")
        }
        for store in status.stores {
            print("\n\(store.name)  \(store.address)")
            if let problem = store.problem {
                print("  PROBLEM: \(problem)")
                continue
            }
            let points = store.collections.reduce(0) { $0 + $1.points }
            print("  \(store.collections.count) collections, \(points) points")
            guard !store.collections.isEmpty else { continue }
            var table = TextTable("collection", "points", "dimension", "metric", "")
            for collection in store.collections {
                table.add(
                    collection.name,
                    "\(collection.points)",
                    collection.dimension.map { "\($0)" } ?? "?",
                    collection.metric.rawValue,
                    remark(collection)
                )
            }
            table.show(indent: "  ")
        }
    }

    private static func remark(_ collection: VectorStatus.Collection) -> String {
        guard collection.belongsHere else { return "belongs elsewhere" }
        if let misplaced = collection.misplaced, misplaced > 0 { return "spread, \(misplaced) points belong elsewhere" }
        return collection.isSpread ? "spread" : ""
    }

    private static func value(_ status: VectorStatus) -> CeleryValue {
        [
            "in_force": layout(status.inForce),
            "pending": status.pending.map(layout) ?? .null,
            "settings": layout(status.wanted),
            "stores": .array(status.stores.map(value)),
        ]
    }

    private static func layout(_ layout: VectorLayout) -> CeleryValue {
        [
            "routing": .string(layout.routing.rawValue),
            "stores": .array(layout.stores.map(CeleryValue.string)),
            "spread": .array(layout.spread.map(CeleryValue.string)),
        ]
    }

    private static func value(_ store: VectorStatus.Store) -> CeleryValue {
        [
            "name": .string(store.name),
            "url": .string(store.address),
            "problem": store.problem.map(CeleryValue.string) ?? .null,
            "collections": .array(store.collections.map(value)),
        ]
    }

    private static func value(_ collection: VectorStatus.Collection) -> CeleryValue {
        [
            "name": .string(collection.name),
            "points": .int(collection.points),
            "dimension": collection.dimension.map(CeleryValue.int) ?? .null,
            "metric": .string(collection.metric.rawValue),
            "belongs_here": .bool(collection.belongsHere),
            "spread": .bool(collection.isSpread),
            "misplaced": collection.misplaced.map(CeleryValue.int) ?? .null,
        ]
    }
}
