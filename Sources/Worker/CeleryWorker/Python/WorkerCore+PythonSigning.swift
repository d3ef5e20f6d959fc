import ChardConfig
import ChardServices
import Logging

extension WorkerCore {
    /// Takes no tasks while the signing certificate has expired. The worker holds what it cannot sign itself, but a Python
    /// task fails for good if it cannot send its retry or the rest of its chain.
    func suspendWhilePythonCannotSign() async {
        guard python != nil, let signing = configuration.signing, let path = signing.certificate else { return }
        let file = CertificateFile(setting: "signing", path: path, keyPath: signing.key)
        repeat {
            let status = CertificateStatus(file)
            if status.level == .expired, !isSuspended(for: .signing) {
                suspend(for: .signing)
                logger.error("taking no tasks: \(status.text)")
            } else if [.ok, .expiring].contains(status.level), isSuspended(for: .signing) {
                // The children check their files once a second.
                guard (try? await Task.sleep(for: .seconds(1))) != nil else { return }
                resume(after: .signing)
                logger.notice("taking tasks again: the signing certificate was renewed")
            }
        } while (try? await Task.sleep(for: .seconds(1))) != nil
    }
}
