import Dispatch
import Glibc

/// Asks the system where a host is: its files, then DNS (`getaddrinfo`).
package enum HostLookup {
    /// What kept a name from being found, in the system's words.
    package struct Failure: Error, CustomStringConvertible {
        package var description: String
    }

    /// All addresses of the host. Waits on a thread of its own, for as long as the system tries: usually 10 s at most.
    ///
    /// - Throws: `Failure`, when the name is not known or nobody answered.
    package static func addresses(of name: String) async throws -> Set<IPAddress> {
        try await withCheckedThrowingContinuation { continuation in
            DispatchQueue.global().async { continuation.resume(with: Result { try look(name) }) }
        }
    }

    private static func look(_ name: String) throws -> Set<IPAddress> {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        let status = getaddrinfo(name, nil, &hints, &first)
        guard status == 0 else { throw Failure(description: String(cString: gai_strerror(status))) }
        defer { freeaddrinfo(first) }
        var found: Set<IPAddress> = []
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        var next = first
        while let entry = next?.pointee {
            let count = socklen_t(text.count)
            if getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, count, nil, 0, NI_NUMERICHOST) == 0,
                let address = text.withUnsafeBufferPointer({ $0.baseAddress.flatMap { IPAddress(String(cString: $0)) } }
                )
            {
                found.insert(address)
            }
            next = entry.ai_next
        }
        return found
    }
}
