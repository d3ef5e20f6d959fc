import Foundation

/// Names of this machine and of the worker on it, as `celery/utils/nodenames.py` makes them.
package enum Hostname {
    package static let full = ProcessInfo.processInfo.hostName

    /// Expands `%h` (host name), `%n` (its first part), `%d` (the rest) and `%%`; a name without `@` gets the host.
    package static func nodename(_ pattern: String, host: String = full) -> String {
        let parts = host.split(separator: ".", maxSplits: 1).map(String.init)
        var name = ""
        var isEscaped = false
        for character in pattern {
            guard isEscaped else {
                if character == "%" { isEscaped = true } else { name.append(character) }
                continue
            }
            isEscaped = false
            switch character {
            case "h": name += host
            case "n": name += parts.first ?? host
            case "d": name += parts.count > 1 ? parts[1] : ""
            case "i", "I": name += "0"
            case "%": name += "%"
            default: name += "%\(character)"
            }
        }
        return name.contains("@") ? name : "\(name)@\(host)"
    }

    /// The node name, if it fits into that of the queue for its remote control.
    package static func checked(_ nodename: String, _ exchanges: ControlExchanges) throws(ConfigurationError) -> String {
        let most = 255 - exchanges.mailbox(of: "").utf8.count
        guard nodename.utf8.count > most else { return nodename }
        let message = "the node name must be at most \(most) bytes long, not \(nodename.utf8.count); choose a shorter one with -n"
        throw ConfigurationError(problems: [ConfigurationProblem(source: "worker.hostname", key: "", message: message)])
    }
}
