import ChardIO

/// A node's answer that a command is to be sent again: it has done nothing (redis.io, "Redis cluster specification",
/// "Redirection and resharding").
enum RedisRedirection: Hashable {
    /// The slot has another node from now on.
    case moved(slot: Int, to: ServerAddress)
    /// The slot is on its way to another node, which has this key already.
    case ask(ServerAddress)
    /// To the same node a little later: keys are under way, or nobody has the slot at the moment.
    case later

    /// - Parameter node: Who answered; a redirection that names no host means that host.
    init?(_ error: RedisServerError, from node: ServerAddress) {
        switch error.code {
        case "MOVED", "ASK":
            let words = error.message.split(separator: " ")
            guard words.count >= 2, let slot = Int(words[0]), (0..<RedisSlot.count).contains(slot),
                let colon = words[1].lastIndex(of: ":"), let port = Int(words[1][words[1].index(after: colon)...])
            else { return nil }
            let host = words[1][..<colon]
            let address = ServerAddress(host.isEmpty || host == "?" ? node.host : String(host), port)
            self = error.code == "ASK" ? .ask(address) : .moved(slot: slot, to: address)
        case "TRYAGAIN", "CLUSTERDOWN", "LOADING":
            self = .later
        default:
            return nil
        }
    }
}
