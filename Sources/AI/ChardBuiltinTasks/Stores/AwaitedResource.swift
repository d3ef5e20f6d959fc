import ChardAIClients
import ChardInference

/// What a task waits for in the broker. Its message carries the ``name``, which means the same in every worker.
enum AwaitedResource: Hashable {
    /// A tenant, on whichever server has it when the message returns.
    case tenant(Int)
    /// A shard or a vector store, by the name that its outages have.
    case server(String)
    /// A model, on whichever instance can serve it.
    case model(String)
    /// A vector store that the layout includes, but this worker's settings do not.
    case newVectorStore
    /// The end of a move of tenants or vectors.
    case move

    private static let tenantPrefix = "tenant "

    /// Decodes the name in a waiting message.
    init(name: String) {
        if name.hasPrefix(Self.tenantPrefix), let tenant = Int(name.dropFirst(Self.tenantPrefix.count)) {
            self = .tenant(tenant)
            return
        }
        if name.utf8.starts(with: InferenceService.outagePrefix.utf8) {
            self = .model(
                String(decoding: name.utf8.dropFirst(InferenceService.outagePrefix.utf8.count), as: UTF8.self)
            )
            return
        }
        switch name {
        case Self.newVectorStore.name: self = .newVectorStore
        case Self.move.name: self = .move
        default: self = .server(name)
        }
    }

    /// The name in waiting messages and in the log.
    var name: String {
        switch self {
        case .tenant(let tenant): "\(Self.tenantPrefix)\(tenant)"
        case .server(let name): name
        case .model(let model): InferenceService.outagePrefix + model
        case .newVectorStore: "a new vector store"
        case .move: "a move"
        }
    }
}

extension ServerOutage {
    var isOfModel: Bool {
        if case .model = AwaitedResource(name: server) { true } else { false }
    }
}
