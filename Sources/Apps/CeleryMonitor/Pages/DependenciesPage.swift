import ChardMonitorModel

/// Every dependency with its address, its last check, and the fix for its problem.
struct DependenciesPage: Page {
    struct Model: Sendable {
        var dependencies: [DependencyRow]
    }

    static let path = "/dependencies"
    static let template = "dependencies"
    static let section: Section? = .overview

    init(_ request: PageRequest) throws(PageError) {}

    var topics: Set<Topic> { [.every(seconds: 5)] }

    func title(_ model: Model) -> String { "Dependencies" }

    func model(_ monitor: Monitor) async throws -> Model {
        Model(dependencies: monitor.dependencies.all.map { DependencyRow($0, now: Format.now) })
    }
}
