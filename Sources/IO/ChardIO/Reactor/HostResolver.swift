import Glibc

/// Turns a host name into addresses without holding up the reactor.
package final class HostResolver: Sendable {
    private let lookup: Lookup<[String]>

    package init(waker: Waker) { lookup = Lookup(waker: waker) }

    /// Begins to resolve `host`, unless an earlier look-up still runs.
    package func start(host: String) {
        lookup.start { () throws(LookupFailure) in try Self.addresses(of: host) }
    }

    /// The result, once; `nil` while there is none.
    package func take() -> Result<[String], LookupFailure>? { lookup.take() }

    /// Whether `host` is an address already.
    package static func isNumeric(_ host: String) -> Bool {
        var four = in_addr()
        var six = in6_addr()
        return inet_pton(AF_INET, host, &four) == 1 || inet_pton(AF_INET6, host, &six) == 1
    }

    /// Blocks until the name server has answered.
    package static func addresses(of host: String) throws(LookupFailure) -> [String] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        hints.ai_flags = AI_ADDRCONFIG
        var list: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(host, nil, &hints, &list)
        defer { if let list { freeaddrinfo(list) } }
        guard status == 0 else {
            let text = gai_strerror(status).map { String(cString: $0) } ?? "error \(status)"
            throw LookupFailure(reason: "cannot resolve \(host): \(text)")
        }
        var found: [String] = []
        var next = list
        while let entry = next {
            if let text = numericText(entry.pointee), !found.contains(text) { found.append(text) }
            next = entry.pointee.ai_next
        }
        guard !found.isEmpty else { throw LookupFailure(reason: "\(host) has no address") }
        return found
    }

    private static func numericText(_ entry: addrinfo) -> String? {
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let status = getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
        guard status == 0 else { return nil }
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
