import ChardIO
import Synchronization

/// The certificates whose signatures are accepted. An added file counts at once, and a removed one for at most a second.
package final class TrustedSigners: Sendable {
    package enum Verdict: Sendable, Hashable {
        case valid
        case unknownSigner
        case expiredCertificate
        case invalid
    }

    private struct State {
        var files: [String: (version: SigningFile, certificate: SignerCertificate)] = [:]
        /// Self-signed certificates may share an ID.
        var byID: [String: [SignerCertificate]] = [:]
        var nextCheck = MonotonicTime(nanoseconds: 0)
        var missingSince: MonotonicTime?
    }

    private let path: String
    private let gracePeriod: Duration
    private let state = Mutex(State())

    /// - Parameters:
    ///   - path: A file, a folder or a glob pattern.
    ///   - gracePeriod: How long all files may be missing, as while their folder is replaced, before nobody is trusted.
    package init(path: String, gracePeriod: Duration = .seconds(10)) throws(SigningError) {
        self.path = path
        self.gracePeriod = gracePeriod
        let files = SigningFile.all(at: path)
        guard !files.isEmpty else { throw SigningError("there is no certificate in \(path)") }
        for file in files { _ = try file.parsed { try SignerCertificate(pem: $0) } }
        _ = certificates(of: "")
    }

    package func contains(_ id: String) -> Bool { !certificates(of: id).isEmpty }

    package func verify(_ signature: MessageSignature, of bytes: [UInt8], _ digest: SignatureDigest) -> Verdict {
        let candidates = certificates(of: signature.signer)
        guard !candidates.isEmpty else { return .unknownSigner }
        let matching = candidates.filter { $0.key.isValid(signature.bytes, of: bytes, digest) }
        guard !matching.isEmpty else { return .invalid }
        return matching.contains { WallClock.seconds < $0.expiry } ? .valid : .expiredCertificate
    }

    private func certificates(of id: String) -> [SignerCertificate] {
        state.withLock { state in
            let now = MonotonicTime.now
            if now >= state.nextCheck || state.byID[id] == nil {
                state.nextCheck = now.advanced(by: .seconds(1))
                refresh(&state)
            }
            return state.byID[id] ?? []
        }
    }

    /// A half-written file keeps its previous certificate.
    private func refresh(_ state: inout State) {
        let files = SigningFile.all(at: path)
        state.missingSince = files.isEmpty ? state.missingSince ?? .now : nil
        if let since = state.missingSince, .now < since.advanced(by: gracePeriod) { return }
        let known = state.files
        state.files = [:]
        for file in files {
            let old = known[file.path]
            let new = old?.version == file ? nil : try? file.parsed { try SignerCertificate(pem: $0) }
            state.files[file.path] = new.map { (version: file, certificate: $0) } ?? old
        }
        state.byID = Dictionary(grouping: state.files.values.map(\.certificate), by: \.id)
    }
}
