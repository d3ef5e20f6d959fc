/// Finds the endpoint of a request.
struct Routes: Sendable {
    enum Match {
        /// The endpoint, and the values of its path parameters, which are not decoded yet.
        case endpoint(Endpoint, [String: Substring])
        /// The path exists, but only with these methods.
        case otherMethods([String])
        case nothing
    }

    private enum Segment {
        case literal(Substring)
        case parameter(String)
    }

    private let routes: [(segments: [Segment], endpoint: Endpoint)]

    init(_ endpoints: [Endpoint]) {
        routes = endpoints.map { endpoint in
            let segments = Self.split(endpoint.path).map { text -> Segment in
                text.hasPrefix("{") ? .parameter(String(text.dropFirst().dropLast())) : .literal(text)
            }
            return (segments, endpoint)
        }
    }

    func match(_ method: String, _ path: String) -> Match {
        let parts = Self.split(path)
        let endpointMethod = method == "HEAD" ? "GET" : method
        var methods: [String] = []
        for (segments, endpoint) in routes where segments.count == parts.count {
            guard let arguments = Self.arguments(in: parts, matching: segments) else { continue }
            if endpoint.method.rawValue == endpointMethod { return .endpoint(endpoint, arguments) }
            methods += endpoint.method == .get ? ["GET", "HEAD"] : [endpoint.method.rawValue]
        }
        return methods.isEmpty ? .nothing : .otherMethods(methods)
    }

    /// The values of the path parameters, or nil if the path does not match the segments.
    private static func arguments(in parts: [Substring], matching segments: [Segment]) -> [String: Substring]? {
        var arguments: [String: Substring] = [:]
        for (part, segment) in zip(parts, segments) {
            switch segment {
            case .literal(let text):
                guard part.utf8.elementsEqual(text.utf8) else { return nil }
            case .parameter(let name):
                guard !part.isEmpty else { return nil }
                arguments[name] = part
            }
        }
        return arguments
    }

    private static func split(_ path: String) -> [Substring] {
        path.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map(Substring.init)
    }
}
