import ChardConfig
import ChardIO

/// Who is believed when he says for whom he asks (`monitor.access.proxies`): nobody by default.
package struct ProxySettings: Sendable, Hashable {
    /// Single addresses among them.
    package var networks: [IPNetwork] = []
    /// They are looked up again now and then.
    package var hosts: [String] = []

    package init() {}

    package init(reading reader: SettingsReader, key: ConfigKey) {
        for value in reader.values(key) ?? [] {
            let text = value.text
            if let network = IPNetwork(text), network.length > 0 {
                networks.append(network)
            } else if IPNetwork(text) != nil {
                reader.problem("would trust every client; list only the networks of your proxies", key, at: value)
            } else if Self.isHost(text) {
                hosts.append(text)
            } else {
                reader.problem("must be addresses, networks such as 10.0.1.0/24, or host names", key, at: value)
            }
        }
    }

    /// A name whose end is a number is a mistyped address.
    private static func isHost(_ text: String) -> Bool {
        let isPlain = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
        return isPlain && text.utf8.count <= 253 && text.split(separator: ".").last?.contains { !$0.isNumber } == true
    }
}
