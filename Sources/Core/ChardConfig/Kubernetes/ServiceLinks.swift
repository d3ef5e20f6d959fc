/// The variables that Kubernetes adds for every Service of a namespace, such as
/// `CHARD_MONITOR_PORT=tcp://10.0.0.7:5555`.
enum ServiceLinks {
    /// Returns the environment without these variables, so that they are not mistaken for settings.
    static func removed(from environment: [String: String]) -> [String: String] {
        let services = serviceNames(in: environment)
        guard !services.isEmpty else { return environment }

        return environment.filter { name, value in
            // A namespace can have thousands of Services, so look up each prefix of the name.
            let isServiceLink = name.indices.contains { index in
                name[index] == "_" && services.contains(String(name[..<index])) && isLink(name[index...], value: value)
            }
            return !isServiceLink
        }
    }

    /// The names of the Services other than the API server, as they are spelled in variables.
    private static func serviceNames(in environment: [String: String]) -> Set<String> {
        let suffix = "_SERVICE_HOST"
        let candidates = environment.keys.filter { $0.hasSuffix(suffix) }.map { String($0.dropLast(suffix.count)) }
        return Set(candidates.filter { $0 != "KUBERNETES" && environment["\($0)_SERVICE_PORT"] != nil })
    }

    /// - Parameter rest: The part of the variable's name that follows the Service's name.
    private static func isLink(_ rest: Substring, value: String) -> Bool {
        // A pod may set this variable itself, which overrides the link. Such a value is a setting, and has no scheme.
        if rest == "_PORT" { return ["tcp://", "udp://", "sctp://"].contains(where: value.hasPrefix) }
        let words = rest.split(separator: "_")
        guard words.count >= 2 else { return false }
        if words[0] == "SERVICE" { return words[1] == "HOST" || words[1] == "PORT" }
        return words.count >= 3 && words[0] == "PORT" && Int(words[1]) != nil
    }
}
