/// The variables that Kubernetes adds for every Service of a namespace, such as `CHARD_MONITOR_PORT=tcp://10.0.0.7:5555`.
enum ServiceLinks {
    static func removed(from environment: [String: String]) -> [String: String] {
        let suffix = "_SERVICE_HOST"
        let services = environment.keys.filter { $0.hasSuffix(suffix) }.map { String($0.dropLast(suffix.count)) }
            .filter { $0 != "KUBERNETES" && environment["\($0)_SERVICE_PORT"] != nil }
        guard !services.isEmpty else { return environment }
        let prefixes = Set(services)
        return environment.filter { name, value in
            // A namespace can have thousands of Services, so look up each prefix of the name.
            !name.indices.contains {
                name[$0] == "_" && prefixes.contains(String(name[..<$0])) && isLink(name[$0...], value)
            }
        }
    }

    /// - Parameter rest: The variable's name after the Service's.
    private static func isLink(_ rest: Substring, _ value: String) -> Bool {
        // The pod's own value takes precedence over the link, and is a setting.
        if rest == "_PORT" { return ["tcp://", "udp://", "sctp://"].contains(where: value.hasPrefix) }
        let words = rest.split(separator: "_")
        guard words.count >= 2 else { return false }
        if words[0] == "SERVICE" { return words[1] == "HOST" || words[1] == "PORT" }
        return words.count >= 3 && words[0] == "PORT" && Int(words[1]) != nil
    }
}
