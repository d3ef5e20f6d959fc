import Foundation

/// The service manager that started this process and waits for its notifications (`Type=notify`, sd_notify(3)).
package enum ServiceManager {
    /// Reports that the service is ready. Does nothing without a service manager.
    package static func notifyReady() { notify("READY=1") }

    /// Sets the line that `systemctl status` shows.
    package static func notifyStatus(_ text: String) { notify("STATUS=\(text)") }

    static func notify(_ state: String, environment: [String: String] = ProcessInfo.processInfo.environment) {
        guard let path = environment["NOTIFY_SOCKET"], path.hasPrefix("/") || path.hasPrefix("@") else { return }

        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var name = Array(path.utf8)
        guard name.count < MemoryLayout.size(ofValue: address.sun_path) else { return }
        // A leading `@` stands for the abstract namespace, whose names start with a zero byte.
        if path.hasPrefix("@") { name[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }

        let socket = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return }
        defer { close(socket) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                _ = sendto(socket, state, state.utf8.count, Int32(MSG_NOSIGNAL), address, length)
            }
        }
    }
}
