import ChardIO
import NIOCore
import NIOPosix

/// How others reach this machine, where it has several addresses and none is configured.
enum OwnAddress {
    /// That of the interface that leads to Consul's agent.
    ///
    /// - Returns: nil, when the agent is on this machine or its name is not known now.
    static func towards(_ agent: ConsulURL) async -> String? {
        // Connecting a socket for datagrams sends nothing: it only chooses the way.
        let socket = try? await DatagramBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: agent.host, port: agent.port).get()
        guard let socket else { return nil }
        let address = socket.localAddress?.ipAddress
        try? await socket.close()
        return address.flatMap { $0.hasPrefix("127.") || $0 == "::1" ? nil : $0 }
    }
}
