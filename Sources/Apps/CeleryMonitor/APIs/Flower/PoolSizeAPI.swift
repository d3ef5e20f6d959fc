import CeleryProtocol
import HTTPTypes
import OrderedCollections

/// What Flower's two endpoints about the size of a worker's pool share (`flower/api/control.py`).
protocol PoolSizeAPI: API {
    /// `grow` or `shrink`.
    static var verb: String { get }
    static var doing: String { get }
}

extension PoolSizeAPI {
    static var method: HTTPRequest.Method { .post }
    static var path: String { "/api/worker/pool/\(verb)/:name" }
    static var description: APIDescription {
        .worker(
            "\(verb.prefix(1).uppercased())\(verb.dropFirst()) a worker's pool",
            query: [.init(name: "n", type: "integer", text: "Number of slots (default 1)")]
        )
    }

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let name = try monitor.worker(request)
        let count = try request.integer("n") ?? 1
        _ = try await monitor.command(
            "pool_\(verb)",
            to: name,
            arguments: ["n": .int(count)],
            failure: "Failed to \(verb) '\(name)' worker's pool"
        )
        return .message("\(doing) '\(name)' worker's pool by \(count)")
    }
}

/// `POST /api/worker/pool/grow/:name`.
enum PoolGrowAPI: PoolSizeAPI {
    static let verb = "grow"
    static let doing = "Growing"
}

/// `POST /api/worker/pool/shrink/:name`.
enum PoolShrinkAPI: PoolSizeAPI {
    static let verb = "shrink"
    static let doing = "Shrinking"
}
